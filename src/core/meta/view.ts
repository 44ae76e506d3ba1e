/**
 * A two-level write overlay over the durable state. `StateView` collects the writes of one apply group. `Transaction`
 * collects those of one entry, and is dropped if the command is refused. Reads check the transaction, then the view,
 * then the store.
 *
 * Invariants: the digest covers each entry's writes in the order that it first touched their keys, so it is independent
 * of grouping. Values are encoded once, on commit. Decoded values are never mutated.
 */

import { crc32c } from '../../base/crc32c.ts'
import { putU32 } from '../../base/bytes.ts'
import { decode, encode, type Schema } from '../../base/schema.ts'
import { StoreError } from '../../model/errors.ts'
import type { Effect } from './schema/commands.ts'
import { keys } from './schema/keys.ts'
import { type AppliedRecord, appliedRecord, type ClusterRecord, clusterRecord } from './schema/records.ts'

/** The state below the overlay. */
export interface StateReader {
  /** The value of `key`, whose name (`keyName`) is `name`. */
  getSync(key: Uint8Array, name: string): Uint8Array | undefined
}

/** One write of an apply group. `name` is `keyName(key)`. */
export type StateWrite =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly name: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Uint8Array; readonly name: string }

/** A key as a map key: one character a byte. */
export function keyName(key: Uint8Array): string {
  return String.fromCharCode.apply(undefined, key as unknown as number[])
}

const clusterKey: Uint8Array = keys.cluster()
const clusterName: string = keyName(clusterKey)
const appliedKey: Uint8Array = keys.applied()
const appliedName: string = keyName(appliedKey)

/** The applied record before the first entry. */
export const nothingApplied: AppliedRecord = {
  index: 0,
  term: 0,
  timeMs: 0,
  digest: 0,
  objects: 0,
  bytes: 0,
  chunks: 0,
  findings: 0,
  outcomesFrom: 0,
  outcomesTo: 0,
  sessions: 0,
}

/** The applied record of a stored state. */
export function readApplied(reader: StateReader): AppliedRecord {
  const value = reader.getSync(appliedKey, appliedName)
  return value === undefined ? nothingApplied : decode(appliedRecord, value)
}

/**
 * Records that almost every command or call reads and few write: cluster, buckets, disks, leases, nodes, the oldest
 * outcome, the totals of writers, and those that authorize a call.
 */
const hotPrefixes: readonly boolean[] = Array.from({ length: 256 }, (_, byte) =>
  '2CabklnqXUK4PVOBY159'.includes(String.fromCharCode(byte)),
)
const hotMax = 4096

/** Cache of decoded hot records. It outlives apply groups and belongs to exactly one state. */
export class HotRecords {
  readonly #records = new Map<string, unknown>()
  /** A repair touches thousands of these, which must not evict the other records. */
  readonly #summaries = new Map<string, unknown>()

  #mapOf(name: string): Map<string, unknown> {
    return isChunkSummary(name) ? this.#summaries : this.#records
  }

  get(name: string): unknown {
    return this.#mapOf(name).get(name)
  }

  set(name: string, record: unknown): void {
    const records = this.#mapOf(name)
    if (records.size >= hotMax) records.clear()
    records.set(name, record)
  }

  /** Updates a cached record, or removes it if undefined. Records not yet read, such as new outcomes, are not added. */
  changed(name: string, record: unknown): void {
    const records = this.#mapOf(name)
    if (record === undefined) records.delete(name)
    else if (records.has(name)) records.set(name, record)
  }
}

/** The digests of spans (`$`) and the counts of placements (`#p`). Each new chunk with three replicas changes ten. */
function isChunkSummary(name: string): boolean {
  return name[0] === '$' || (name[0] === '#' && name[1] === 'p')
}

function isHot(name: string): boolean {
  const isUndoTotal = name[0] === '~' && (name[1] === 'b' || name[1] === 'g')
  return hotPrefixes[name.charCodeAt(0)] === true || isChunkSummary(name) || isUndoTotal
}

/** The state as seen by one apply group. Create a new view for each group, so that its buffered writes stay bounded. */
export class StateView {
  readonly #reader: StateReader
  readonly #hot: HotRecords
  readonly #written = new Map<string, StateWrite>()
  #applied: AppliedRecord
  /** Digest of the writes so far. */
  #digest: number

  constructor(reader: StateReader, applied: AppliedRecord, hot: HotRecords = new HotRecords()) {
    this.#reader = reader
    this.#hot = hot
    this.#applied = applied
    this.#digest = applied.digest
  }

  /** As of the last entry. */
  get applied(): AppliedRecord {
    return this.#applied
  }

  /** The record under `key`, whose name is `name`. `absent` is returned and cached in place of a missing record. */
  get<T>(key: Uint8Array, name: string, schema: Schema<T>, absent?: T): T | undefined {
    const hot = isHot(name)
    if (hot) {
      const known = this.#hot.get(name)
      if (known !== undefined) return known as T
    }
    const write = this.#written.get(name)
    const bytes = write === undefined ? this.#reader.getSync(key, name) : write.type === 'put' ? write.value : undefined
    const value = bytes === undefined ? absent : decode(schema, bytes)
    if (hot && value !== undefined) this.#hot.set(name, value)
    return value
  }

  /** Takes one write of an accepted entry into the group and the digest; `accept` ends the entry. */
  write(slot: EntrySlot): void {
    const { key, name, schema, value } = slot
    const bytes = value === undefined || schema === undefined ? undefined : encode(schema, value)
    this.#digest = chain(this.#digest, key, bytes)
    this.#written.set(name, bytes === undefined ? { type: 'del', key, name } : { type: 'put', key, name, value: bytes })
    if (isHot(name)) this.#hot.changed(name, bytes === undefined ? undefined : value)
  }

  /** Ends an accepted entry. Takes ownership of `applied`. */
  accept(applied: Counters): void {
    applied.digest = this.#digest
    this.#applied = applied
  }

  /** An entry that changes nothing: a leader's no-op, or a refused command (whose time still counts). */
  pass(index: number, term: number, timeMs: number): void {
    this.#applied = countersAt(this.#applied, index, term, Math.max(this.#applied.timeMs, timeMs))
  }

  /** All writes of the group and the applied record: one atomic batch. */
  finish(): StateWrite[] {
    const out = [...this.#written.values()]
    out.push({ type: 'put', key: appliedKey, name: appliedName, value: encode(appliedRecord, this.#applied) })
    return out
  }
}

type Counters = { -readonly [Field in keyof AppliedRecord]: AppliedRecord[Field] }

/** Copies the counters to a new entry. Field by field, because repeated spreading gives V8 no stable object shape. */
function countersAt(before: AppliedRecord, index: number, term: number, timeMs: number): Counters {
  return {
    index,
    term,
    timeMs,
    digest: before.digest,
    objects: before.objects,
    bytes: before.bytes,
    chunks: before.chunks,
    findings: before.findings,
    outcomesFrom: before.outcomesFrom,
    outcomesTo: before.outcomesTo,
    sessions: before.sessions,
  }
}

interface EntrySlot {
  readonly key: Uint8Array
  readonly name: string
  schema: Schema<unknown> | undefined
  value: unknown
  written: boolean
}

/** The state as one entry sees it, and what the entry writes. */
export class Transaction {
  readonly #view: StateView
  /** The keys that the entry has touched, in first-touch order. */
  readonly #slots = new Map<string, EntrySlot>()
  readonly #effects: Effect[] = []
  /** Raft index and term of the entry. */
  readonly index: number
  readonly term: number
  /** The entry's time: the leader's stamp, and at least the committed time. It may be unconfirmed (time/hold.ts). */
  readonly nowMs: number
  readonly #counters: Counters
  /** Caches the last key's name, because a read is often followed by a write of the same key. */
  #lastKey: Uint8Array = clusterKey
  #lastName: string = clusterName
  /** Every operation asks for the cluster version several times. */
  #cluster: ClusterRecord | undefined

  constructor(view: StateView, index: number, term: number, nowMs: number) {
    this.#view = view
    this.index = index
    this.term = term
    this.nowMs = Math.max(view.applied.timeMs, nowMs)
    this.#counters = countersAt(view.applied, index, term, this.nowMs)
  }

  /** Cluster-wide counters as this entry sees them; they change with it. */
  get counters(): Readonly<AppliedRecord> {
    return this.#counters
  }

  count(change: Partial<Omit<AppliedRecord, 'index' | 'term' | 'digest'>>): void {
    Object.assign(this.#counters, change)
  }

  #nameOf(key: Uint8Array): string {
    if (key === this.#lastKey) return this.#lastName
    this.#lastKey = key
    return (this.#lastName = keyName(key))
  }

  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined {
    return this.#get(key, this.#nameOf(key), schema)
  }

  /** For a hot record that is often missing. Every reader of its key must give the same `absent`. */
  getOr<T>(key: Uint8Array, schema: Schema<T>, absent: T): T {
    return this.#get(key, this.#nameOf(key), schema, absent) ?? absent
  }

  #get<T>(key: Uint8Array, name: string, schema: Schema<T>, absent?: T): T | undefined {
    const slot = this.#slots.get(name)
    if (slot !== undefined) return slot.value as T | undefined
    const value = this.#view.get(key, name, schema, absent)
    this.#slots.set(name, { key, name, schema, value, written: false })
    return value
  }

  put<T>(key: Uint8Array, schema: Schema<T>, value: T): void {
    this.#set(key, schema, value)
  }

  del(key: Uint8Array): void {
    this.#set(key, undefined, undefined)
  }

  /** An existing slot keeps its position, because the digest depends on first-touch order. */
  #set(key: Uint8Array, schema: Schema<unknown> | undefined, value: unknown): void {
    const name = this.#nameOf(key)
    if (name === clusterName) this.#cluster = undefined
    const slot = this.#slots.get(name)
    if (slot === undefined) {
      this.#slots.set(name, { key, name, schema, value, written: true })
      return
    }
    slot.schema = schema
    slot.value = value
    slot.written = true
  }

  /** True if one of the entry's writes passes the test. A delete has no schema. */
  hasWritten(test: (tx: Transaction, schema: Schema<unknown> | undefined, value: unknown) => boolean): boolean {
    for (const slot of this.#slots.values()) if (slot.written && test(this, slot.schema, slot.value)) return true
    return false
  }

  effect(effect: Effect): void {
    this.#effects.push(effect)
  }

  get effects(): readonly Effect[] {
    return this.#effects
  }

  /** The cluster record; every command but `found` needs it. */
  cluster(): ClusterRecord {
    const cluster = (this.#cluster ??= this.#get(clusterKey, clusterName, clusterRecord))
    if (cluster === undefined) {
      throw new StoreError('UNAVAILABLE', 'the cluster is not initialized yet: try again', { outcome: 'definite' })
    }
    return cluster
  }

  /** Makes the entry's writes part of the view, once nothing can refuse it any more. */
  commit(): void {
    for (const slot of this.#slots.values()) if (slot.written) this.#view.write(slot)
    this.#view.accept(this.#counters)
  }
}

/** The empty value of key-only records. */
export const noValue: Schema<true> = {
  write: () => undefined,
  read: () => true,
}

const head = new Uint8Array(9)

/** One step of the digest chain. The header keeps deletes, puts, keys and values unambiguous. */
function chain(digest: number, key: Uint8Array, value: Uint8Array | undefined): number {
  head[0] = value === undefined ? 0 : 1
  putU32(head, 1, key.length)
  putU32(head, 5, value?.length ?? 0)
  const ofKey = crc32c(key, crc32c(head, digest))
  return value === undefined ? ofKey : crc32c(value, ofKey)
}
