/**
 * Finds or builds a state store that the Raft log can continue.
 *
 * Invariant: a new store gets the name of a state only when it is complete, and the damaged one stays until then.
 */

import { assert } from '../../base/assert.ts'
import { utf8 } from '../../base/bytes.ts'
import { SchemaError } from '../../base/schema.ts'
import { decodeCommand } from '../../core/meta/schema/commands.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import { nothingApplied, readApplied } from '../../core/meta/view.ts'
import type { Entry, SnapshotMark } from '../../core/raft/types.ts'
import type { Identity } from '../../meta/common/identity.ts'
import { findingOf, isDamage } from '../../meta/recovery/recover-damaged.ts'
import { corruptionMarkFile, refuseCorruptState } from '../../meta/state/corruption-check.ts'
import { currentState, pointerFile, stateName, storeName } from '../../meta/state/machine.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import { corruptStoreAdvice } from '../../model/disks/advice.ts'
import { StoreError } from '../../model/errors.ts'
import type { BackupDisk } from '../backups/disk.ts'
import { rebuildState } from './rebuild-state.ts'
import { setAside } from './set-aside.ts'

export const scratchName = 'state-rebuilt'
/** Entries before a rebuilt state that are compared with it. */
const comparedEntries = 256

/** The unbroken end of a Raft log. */
export interface LogSuffix {
  /** The entry before its first. The term is undefined if it is not known. */
  readonly base: { readonly index: number; readonly term: number | undefined }
  readonly lastIndex: number
  readonly installing: SnapshotMark | undefined
  read(first: number, last: number): Promise<readonly Entry[]>
}

export interface StateContext {
  readonly stores: NodeStores
  readonly identity: Identity
  readonly disks: readonly BackupDisk[]
  readonly report: (line: string) => void
}

export interface Found {
  readonly name: string
  readonly applied: AppliedRecord
  readonly source: string
}

/** Resolves to the description of the damage if `work` meets any. */
export function orDamage<T extends object | undefined>(work: Promise<T>): Promise<T | string> {
  return work.catch((error: unknown) => {
    if (!isDamage(error)) throw error
    return findingOf(error).replace(corruptStoreAdvice, '')
  })
}

async function appliedIn(stores: NodeStores, name: string): Promise<AppliedRecord> {
  // Opening would create it.
  if ((await stores.kv.list?.())?.includes(name) === false) throw new StoreError('CORRUPT', `${name} is missing`)
  await refuseCorruptState(stores, name)
  const kv = await stores.kv.open(name)
  try {
    // Unlike `getSync`, this gives damage its error code.
    await kv.get(keys.applied())
    return readApplied(kv)
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error
    throw new StoreError('CORRUPT', `the record of the last applied entry in ${name} is malformed`, { cause: error })
  } finally {
    await kv.close()
  }
}

/** The applied record of the active store, or its damage. */
export function inspectState(stores: NodeStores): Promise<AppliedRecord | string> {
  return orDamage(currentState(stores).then((name) => appliedIn(stores, name)))
}

async function storeNumbers({ kv }: NodeStores): Promise<number[]> {
  const names = ((await kv.list?.()) ?? []).filter((name) => /^state(-[1-9]\d{0,8})?$/.test(name))
  return names.map((name) => Number(name.slice(stateName.length + 1))).sort((a, b) => a - b)
}

/**
 * True if a state from the disks has the history of the log. A history that was rolled back uses the same terms again, so
 * the time of the state must also be that of a recent command.
 */
export async function hasSameHistory({ index, term, timeMs }: AppliedRecord, log: LogSuffix): Promise<boolean> {
  if (index <= log.base.index) return index === log.base.index && term === (log.base.term ?? term)
  const entries = await log.read(Math.max(log.base.index + 1, index - comparedEntries), index)
  const times = entries.flatMap(({ type, payload }) => (type === 'command' && decodeCommand(payload).nowMs) || [])
  return entries.at(-1)?.term === term && (times.length === 0 || times.includes(timeMs))
}

/** Tries the cheapest source first. */
async function findState(
  context: StateContext,
  log: LogSuffix,
  active: string | undefined,
): Promise<Found | undefined> {
  const { stores, identity, disks } = context
  const { kv } = stores
  const usable = async (name: string, source: string): Promise<Found | undefined> => {
    const applied = await orDamage(appliedIn(stores, name))
    return typeof applied === 'string' || applied.index < log.base.index ? undefined : { name, applied, source }
  }
  for (const name of (await storeNumbers(stores)).map(storeName)) {
    const found = name === active ? undefined : await usable(name, `the store ${name}`)
    // The store of an unfinished install may be incomplete.
    if (found !== undefined && found.applied.index !== log.installing?.index) return found
  }
  await kv.destroy(scratchName)
  if (log.base.index === 0) {
    await (await kv.open(scratchName)).close()
    return { name: scratchName, applied: nothingApplied, source: 'the Raft log' }
  }
  // Damage that was found at run time may have been merged into tables with valid checksums.
  const isMarked = (await stores.files.read(corruptionMarkFile)) !== undefined
  if (active !== undefined && !isMarked && (await kv.copyFlushed?.(active, scratchName))) {
    const found = await usable(scratchName, 'its tables and the Raft log')
    if (found !== undefined) return found
  }
  await kv.destroy(scratchName)
  const rebuilt = await rebuildState(kv, scratchName, {
    disks,
    clusterId: identity.clusterId,
    incarnation: identity.clusterIncarnation,
    lastIndex: log.lastIndex,
    accepts: (_state, { applied }) => hasSameHistory(applied, log),
  })
  if (rebuilt === undefined) return undefined
  const source = `the backup on ${rebuilt.backup.disk.path}, its journal and the Raft log`
  return { name: scratchName, applied: rebuilt.applied, source }
}

/** Replaces the active store. Resolves to undefined, and changes nothing, if no source reaches the log. */
export async function repairState(
  context: StateContext,
  log: LogSuffix,
  damage: string,
): Promise<AppliedRecord | undefined> {
  const { stores } = context
  const active = await currentState(stores).catch(() => undefined)
  if (active !== undefined) await stores.kv.probeLock?.(active)
  const found = await findState(context, log, active)
  return found && activateState(context, log, found, `damaged (${damage})`)
}

/** Sets all other states aside. `fault` says what the active one was. */
export async function activateState(
  { stores, report }: StateContext,
  log: LogSuffix,
  found: Found,
  fault: string,
): Promise<AppliedRecord | undefined> {
  assert(found.applied.index >= log.base.index, 'the Raft log continues a state that replaces another')
  const numbers = await storeNumbers(stores)
  const name = found.name === scratchName ? storeName((numbers.at(-1) ?? 0) + 1) : found.name
  if (name !== found.name && (await stores.kv.rename?.(found.name, name)) !== true) return undefined
  let kept = ''
  for (const old of numbers.map(storeName)) if (old !== name) kept = await setAside(stores, old)
  await stores.files.remove(corruptionMarkFile)
  await (name === stateName ? stores.files.remove(pointerFile) : stores.files.write(pointerFile, utf8(name)))
  report(`the state was ${fault}, and is rebuilt from ${found.source}${kept}`)
  return found.applied
}
