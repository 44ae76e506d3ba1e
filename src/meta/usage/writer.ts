/** Decides whose usage includes a new version. The owner cannot tell, because a bucket may own all its objects. */

import { merged } from '../../base/merged.ts'
import type { StoredAttributes } from '../../model/objects/attributes.ts'
import { usageVersion } from '../../model/usage/traffic.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps } from '../rpc/deps.ts'

/** A user is the writer of what it sends. Gateways and callers without credentials may name one. */
export function writerOf(
  { machine }: Pick<HandlerDeps, 'machine'>,
  sent: holdfast.v1.ObjectAttributes | null | undefined,
  { principal }: Caller,
): number | undefined {
  if ((machine.cluster()?.version ?? 0) < usageVersion) return undefined
  if (principal.kind === 'user') return principal.number
  return sent?.writer ? safeCounter(sent.writer, 'writer') : undefined
}

export function withWriter<T extends { readonly attributes?: StoredAttributes | undefined }>(
  write: T,
  writer: number | undefined,
): T {
  return writer === undefined ? write : merged(write, { attributes: merged(write.attributes ?? {}, { writer }) })
}
