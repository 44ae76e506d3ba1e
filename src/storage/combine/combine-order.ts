/** A Combine command, and its validation. */

import { sumBytes } from '../../core/chunk/sums.ts'
import { type ParityLayout, parityLayout } from '../../core/erasure/parity-layout.ts'
import { isValidScheme } from '../../model/erasure/scheme.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { chunkId, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { type CopyOrder, copySourcesOf } from '../copy/copy-order.ts'

const purposes = ['parity', 'rebuild', 'proof'] as const

/** Its root is empty if it is a parity chunk that does not exist yet. */
export interface Member extends Omit<CopyOrder, 'replace'> {
  readonly lastResort: boolean
}

export interface CombineOrder {
  readonly purpose: (typeof purposes)[number]
  readonly k: number
  readonly members: readonly Member[]
  readonly layout: ParityLayout
  /** The member to store. In a proof it is the first parity, whose id names the stripe in errors. */
  readonly position: number
  readonly target: Member
  readonly replace: boolean
}

function refuse(reason: string): never {
  throw new StoreError('INVALID_ARGUMENT', `combine chunks: ${reason}`)
}

function memberOf({ chunk, length, root, sources, lastResort }: holdfast.v1.CombineMember): Member {
  if (chunkId(chunk) === 0) refuse('0 is not a chunk id')
  if (safeCounter(length, 'length', limits.chunkBytesMax) === 0) refuse('a member is empty')
  if (root.length !== 0 && root.length !== sumBytes) refuse(`a root has ${sumBytes} bytes, not ${root.length}`)
  if (root.length === 0 && sources.length > 0) refuse('a member with sources has no root')
  return { chunk, length, root: new Uint8Array(root), sources: copySourcesOf(sources), lastResort }
}

/** Throws INVALID_ARGUMENT unless the command's fields fit each other and its purpose. */
export function combineOrderOf(message: holdfast.v1.Combine): CombineOrder {
  const purpose = purposes.find((one) => one === message.purpose) ?? refuse(`the purposes are ${purposes.join(', ')}`)
  const k = safeCounter(message.dataMembers, 'data_members')
  const m = message.members.length - k
  if (!isValidScheme({ k, m })) refuse(`no scheme has ${k} data members among ${k + m}`)
  const members = message.members.map(memberOf)
  if (new Set(members.map(({ chunk }) => chunk)).size < members.length) refuse('two members are the same chunk')
  const [data, parity] = [members.slice(0, k), members.slice(k)]
  const layout = parityLayout(data.map(({ length }) => length))
  if (parity.some(({ length }) => length !== layout.length)) refuse(`the parity must have ${layout.length} bytes`)
  if ((purpose === 'parity' ? data : members).some(({ root }) => root.length === 0)) refuse('a member has no root')
  const position = purpose === 'proof' ? k : safeCounter(message.position, 'position')
  const target = members[position] ?? refuse(`the stripe has no position ${position}`)
  const unread = (some: readonly Member[]): number => some.filter(({ sources }) => sources.length === 0).length
  if (purpose === 'parity' && position < k) refuse(`position ${position} is not that of a parity member`)
  if (purpose === 'parity' && unread(data) > 0) refuse('new parity needs sources for all data members')
  if (purpose === 'proof' && (unread(data) !== m || unread(parity) > 0)) {
    refuse(`a proof needs sources for all members except ${m} data members`)
  }
  return { purpose, k, members, layout, position, target, replace: message.replace }
}
