/** What the actions on machines share: their dependencies, and the wording of a refusal. */

import { StoreError } from '../../../model/errors.ts'
import type { Gateways } from '../gateways/gateways.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { NodeView } from '../nodes/views.ts'
import type { NodeAdmin } from '../placement/node-actions.ts'
import type { MachineSources } from './machine-list.ts'
import type { MemberControl } from './member-control.ts'
import type { LongWork } from '../work/long-work.ts'

export interface MachineParts extends MachineSources {
  readonly sessions: Pick<Sessions, 'of'>
  readonly gateways: Pick<Gateways, 'list' | 'forget'>
  readonly nodeAdmin: NodeAdmin
  readonly members: MemberControl
  readonly work: Pick<LongWork, 'isMoving'>
}

export const undecided = 'it does not answer, and is not declared down yet'

/** True while a node is neither attached nor down. That lasts for seconds after a failure or an election. */
export function isUndecided({ sessions }: MachineParts, nodes: readonly NodeView[]): boolean {
  return nodes.some(({ id, health }) => health !== 'down' && (health !== 'up' || sessions.of(id) === undefined))
}

export function chunksText(count: number): string {
  return `${count} ${count === 1 ? 'chunk' : 'chunks'}`
}

export interface Consent {
  /** Accepts less redundancy. */
  readonly force: boolean
  /** Accepts the loss of last replicas on a machine that is down. */
  readonly acceptLoss: boolean
}

/** Throws CONDITION_FAILED if chunks would be lost without consent. */
export function checkLoss(name: string, chunks: number, { force, acceptLoss }: Consent): void {
  if (chunks === 0 || acceptLoss) return
  const advice = force
    ? 'it went down after the command began: bring it back, or run the command again with --yes'
    : 'bring it or its disks back, or give --yes'
  throw refusal(name, `${chunksText(chunks)} would be lost, for lack of a replica on a running machine: ${advice}`)
}

export function refusal(name: string, why: string): StoreError {
  return new StoreError('CONDITION_FAILED', `not done: remove ${name}: ${why}`)
}
