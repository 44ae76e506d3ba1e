/**
 * Stores term and vote in two slots, written alternately (docs/formats/raft.md). This primary copy is synced before
 * anything else of a new term or vote. The log holds a second copy.
 *
 * Invariants: a slot is one 512-byte sector with a sequence number and a CRC32C. The other slot stays intact during a
 * write, so a torn write loses only state that was never acted on. If the log is ahead of the slots, or neither slot is
 * intact, the node refuses to start, because it could vote twice.
 */

import { extended, fixed, struct, text, type TypeOf, uint } from '../../base/schema.ts'
import { fromHex, getU32, putU32, toHex } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { Files } from '../../ports/files.ts'
import type { HardState } from '../../core/raft/types.ts'
import { lostAdvice, seal, unseal } from './format.ts'

export const slotNames = ['raft-hard-0', 'raft-hard-1'] as const
const slotBytes = 512

const slotRecord = extended(
  struct({
    sequence: uint,
    term: uint,
    vote: text,
    cluster: fixed(16),
    incarnation: fixed(16),
  }),
  struct({ clusterIncarnation: uint }),
  { clusterIncarnation: 1 },
)

/** One sector: length u32, sealed record, zeros. */
function encodeSlot(record: TypeOf<typeof slotRecord>): Uint8Array {
  const sealed = seal(slotRecord, record)
  const slot = new Uint8Array(slotBytes)
  putU32(slot, 0, sealed.length)
  slot.set(sealed, 4)
  return slot
}

function decodeSlot(slot: Uint8Array): TypeOf<typeof slotRecord> | undefined {
  if (slot.length !== slotBytes) return undefined
  const length = getU32(slot, 0)
  return length > slotBytes - 4 ? undefined : unseal(slotRecord, slot.slice(4, 4 + length))
}

export interface SlotOwner {
  /** 32 hex digits each. */
  readonly clusterId: string
  readonly incarnation: string
  readonly clusterIncarnation: number
}

export class HardStateSlots {
  readonly #files: Files
  readonly #owner: SlotOwner
  #sequence: number
  #value: HardState | undefined
  #intact = 0

  private constructor(files: Files, owner: SlotOwner, sequence: number, value: HardState | undefined) {
    this.#files = files
    this.#owner = owner
    this.#sequence = sequence
    this.#value = value
  }

  /** The newest intact hard state; undefined when none was ever written. */
  get value(): HardState | undefined {
    return this.#value
  }

  /**
   * Reads both slots. CORRUPT if both are damaged; WRONG_CLUSTER if they belong to another incarnation. `recovering`
   * tolerates damage and an older cluster incarnation.
   */
  static async open(files: Files, owner: SlotOwner, recovering = false): Promise<HardStateSlots> {
    let sequence = 0
    let value: HardState | undefined
    let seen = 0
    let intact = 0
    let newest = 0
    for (const name of slotNames) {
      const stored = await files.read(name)
      if (stored === undefined) continue
      seen++
      const record = decodeSlot(stored)
      if (record === undefined) continue
      intact++
      const own =
        toHex(record.cluster) === owner.clusterId &&
        toHex(record.incarnation) === owner.incarnation &&
        record.clusterIncarnation <= owner.clusterIncarnation
      if (!own) {
        throw new StoreError(
          'WRONG_CLUSTER',
          `open the hard state: ${name} belongs to another cluster or node: use the directory of this node`,
        )
      }
      if (record.sequence <= sequence) continue
      sequence = record.sequence
      value = { term: record.term, vote: record.vote }
      newest = record.clusterIncarnation
    }
    // Only the newest slot must match. The other may be from the previous cluster incarnation.
    if (value !== undefined && newest !== owner.clusterIncarnation && !recovering) {
      throw new StoreError(
        'WRONG_CLUSTER',
        `open the hard state: its cluster incarnation is ${newest}, but the data directory's is ${owner.clusterIncarnation}${lostAdvice}`,
      )
    }
    if (seen === slotNames.length && value === undefined && !recovering) {
      throw new StoreError(
        'CORRUPT',
        `open the hard state: both slots are damaged, so this node could vote twice${lostAdvice}`,
      )
    }
    const slots = new HardStateSlots(files, owner, sequence, value)
    slots.#intact = intact
    return slots
  }

  /** True if a slot that was written is damaged or missing at open. It may have held a newer vote. */
  get hasLostSlot(): boolean {
    return this.#intact < Math.min(this.#sequence, slotNames.length)
  }

  /** Replaces both files, whatever their length is. */
  async replace(value: HardState): Promise<void> {
    await this.#store(value, 'write')
    await this.#store(value, 'write')
  }

  /** Durable when it resolves. One call at a time. */
  save(value: HardState): Promise<void> {
    return this.#store(value, 'overwrite')
  }

  async #store(value: HardState, how: 'write' | 'overwrite'): Promise<void> {
    const sequence = this.#sequence + 1
    const slot = encodeSlot({
      sequence,
      term: value.term,
      vote: value.vote,
      cluster: idBytes(this.#owner.clusterId),
      incarnation: idBytes(this.#owner.incarnation),
      clusterIncarnation: this.#owner.clusterIncarnation,
    })
    await this.#files[how](slotNames[sequence % 2] as string, slot)
    this.#sequence = sequence
    this.#value = value
  }
}

/** The directory's owner according to the newest intact slot. */
export async function slotOwner(files: Files): Promise<SlotOwner | undefined> {
  const slots = await Promise.all(slotNames.map((name) => files.read(name)))
  const records = slots.flatMap((slot) => (slot === undefined ? [] : (decodeSlot(slot) ?? [])))
  const newest = records.toSorted((a, b) => b.sequence - a.sequence)[0]
  if (newest === undefined) return undefined
  const { cluster, incarnation, clusterIncarnation } = newest
  return { clusterId: toHex(cluster), incarnation: toHex(incarnation), clusterIncarnation }
}

function idBytes(hex: string): Uint8Array {
  return fromHex(hex) ?? new Uint8Array(0)
}
