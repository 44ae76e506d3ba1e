/** Tells the watch for mass deletes who made a write. The log does not say that, so only the call's handler knows. */

import type { Actor } from '../../../core/meta/mass-delete/schema.ts'
import type { Reply } from '../../../core/meta/schema/commands.ts'
import { isKeptId } from '../../../model/objects/undo.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../../rpc/callers.ts'
import type { HandlerDeps } from '../../rpc/deps.ts'

type Deps = Pick<HandlerDeps, 'control'>
type Signer = holdfast.v1.RequestSigner.$Properties | null | undefined

const nameMax = 128

/** A user cannot name another one. */
function actorOf({ principal }: Caller, signer: Signer): Actor {
  if (principal.kind === 'user') return { kind: 'client', accessKeyId: principal.keyId, user: principal.name }
  return { kind: 'client', accessKeyId: bounded(signer?.accessKeyId), user: bounded(signer?.user) }
}

function bounded(name: string | null | undefined): string {
  return (name ?? '').slice(0, nameMax).toWellFormed()
}

export function watchWrite({ control }: Deps, reply: Reply, caller: Caller, signer: Signer): void {
  const watch = control.current?.massDeletes
  if (watch === undefined) return
  const actor = actorOf(caller, signer)
  for (const change of watch.changesOf(reply)) watch.count(actor, change)
}

/** A gateway commits the puts of several clients together. Only a revert uses `ifLatest` or copies a kept version. */
export function watchCommit({ control }: Deps, reply: Reply, caller: Caller, request: holdfast.v1.CommitRequest): void {
  const watch = control.current?.massDeletes
  if (watch === undefined) return
  const changes = watch.changesOf(reply)
  let next = 0
  for (const { put, copy, delete: removal } of request.operations) {
    const target = put ?? copy ?? removal
    if (!target) continue
    const isRevert = Boolean(target.condition?.ifLatest) || (!!copy && isKeptId(copy.fromVersionId))
    if (isRevert && !removal) watch.restored(copy?.fromBucket ?? target.bucket)
    const change = changes[next]
    if (change?.key !== target.key || change.bucket !== target.bucket) continue
    next++
    if (!isRevert) watch.count(actorOf(caller, (put ?? copy)?.signer), change)
  }
}
