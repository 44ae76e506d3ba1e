/** What differs in the start of a witness machine. */

import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { sharedHostText, spareText } from '../../model/members/witness-notes.ts'
import type { ServerState } from '../start/state-file.ts'

const witnessOptions = ['single', 'listen', 'advertise', 'port', 'machine', 'zone', 'metrics-token-file']

interface Command {
  readonly start: string | undefined
  readonly saved: ServerState['options']
}

/** Throws USAGE unless this machine may start as a witness. `before` is its assignment, if it has ever joined. */
export function checkWitnessStart(dir: string, { start, saved }: Command, before: Assignment | undefined): void {
  if (start === 'restore')
    throw new StoreError('USAGE', `${dir} belongs to a witness, which holds no metadata: run --restore on a server`)
  if (before !== undefined && before.role !== 'witness') {
    const advice = 'a witness needs an empty --data, and this machine needs a server token'
    throw new StoreError('USAGE', `${dir} belongs to the ${before.role} machine ${before.name}: ${advice}`)
  }
  const others = Object.keys(saved).filter((name) => !witnessOptions.includes(name))
  if (others.length === 0) return
  const flags = others.map((name) => `--${name}`).join(', ')
  const advice = `leave out ${flags}, or join an empty --data with a server token`
  throw new StoreError('USAGE', `a witness only votes, and has no disk, no S3 and no console: ${advice}`)
}

/** What the operator should know about this witness. Empty on other machines. */
export function witnessNotes({ name, spareReason, sharesHostWith }: Assignment): string[] {
  return [
    ...(spareReason === undefined ? [] : [spareText(name, spareReason)]),
    ...(sharesHostWith === undefined ? [] : [`warning: ${sharedHostText(name, sharesHostWith)}`]),
  ]
}

/** True while the leader is about to add this witness. */
export function awaitsVote({ role, member, spareReason }: Assignment): boolean {
  return role === 'witness' && member?.state !== 'member' && spareReason === undefined
}

/** The cluster no longer knows the role of a removed machine, so its refusal speaks of disks. */
export function asSeenBy({ role, name }: Assignment, error: StoreError): StoreError {
  const { code, details } = error
  if (role !== 'witness' || details.reason !== 'machine-removed') return error
  const message = `witness ${name} was removed from the cluster. To join again, it needs an empty data directory`
  return new StoreError(code, message, { details, outcome: 'definite' })
}
