/**
 * The chunks on bare disks. Any copy with the manifest's length and root serves, wherever the metadata expects it.
 *
 * Invariants: no disk is written or locked. No byte is returned unless the whole chunk matches its root.
 */

import { readAhead } from '../../archive/store/read-ahead.ts'
import { Semaphore } from '../../base/async/semaphore.ts'
import { decode } from '../../base/schema.ts'
import type { Sum } from '../../core/chunk/sums.ts'
import { plainKernel } from '../../core/erasure/field.ts'
import { recordsOf } from '../../core/meta/history/read.ts'
import { keys, prefixEnd } from '../../core/meta/schema/keys.ts'
import {
  type DiskRecord,
  diskRecord,
  nodeRecord,
  type PageChunk,
  rawChunkRecord,
} from '../../core/meta/schema/records.ts'
import { StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import type { Kv } from '../../ports/kv.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { chunkMemory } from '../chunk-memory.ts'
import type { Coverage, Gap } from '../coverage.ts'
import type { BareDisk, ChunkSource, ExportEnv } from '../types.ts'
import { Catalog } from './catalog.ts'
import { CopyReader, matchesRoot, type Salvaged } from './copies.ts'
import { DiskSearch } from './search.ts'
import { addDisksAdvice, type LoadedState } from './state.ts'
import { decodeBlocks, stripeOf } from './stripes.ts'
import { countUnnamed } from './unnamed.ts'

/** Each holds one table of its index in memory. */
const indexesAtOnce = 4
const logsAtOnce = 16

type State = Pick<LoadedState, 'kv' | 'gaps' | 'later' | 'journalDisks'>

export class DiskSource implements ChunkSource {
  readonly #env: ExportEnv
  readonly #state: State
  readonly #kv: Kv
  readonly #sum: Sum
  readonly #catalog: Catalog
  readonly #disks: readonly DiskSearch[]
  readonly #copies: CopyReader
  /** A decode holds all members of its stripe. */
  readonly #decoding = new Semaphore(1)

  private constructor(env: ExportEnv, state: State, disks: readonly BareDisk[]) {
    const { kv } = state
    this.#env = env
    this.#state = state
    this.#kv = kv
    this.#sum = (bytes, out, at) => env.hasher.sumInto(bytes, out, at)
    this.#catalog = new Catalog(kv)
    this.#disks = disks.map((disk, number) => new DiskSearch(disk, number, this.#catalog))
    this.#copies = new CopyReader(this.#disks, this.#catalog, this.#sum)
  }

  /**
   * Reads each index, and the log after its checkpoint. Call it after the state is loaded: a running node then has all
   * chunks of that state. Rejects with INCOMPATIBLE_VERSION.
   */
  static async open(env: ExportEnv, state: State, disks: readonly BareDisk[]): Promise<DiskSource> {
    const source = new DiskSource(env, state, disks)
    try {
      let done = 0
      const onRecords = (count: number): void => {
        env.onWork?.({
          work: 'export',
          subject: 'read the indexes',
          unit: 'records',
          done: (done += count),
          total: null,
        })
      }
      await forEachDisk(source.#disks, indexesAtOnce, async (disk) => {
        disk.diskId = (await disk.disk.backups.identity().catch(() => undefined))?.diskId
        await disk.readIndex(onRecords)
      })
      await source.refresh()
      return source
    } catch (error) {
      await source.close()
      throw error
    }
  }

  /** One line for each disk that could not be searched completely. */
  get warnings(): string[] {
    return this.#disks.flatMap(({ disk, problem }) =>
      problem === undefined ? [] : `a part of ${disk.backups.path} was not searched: ${problem}`,
    )
  }

  /** Reads what the logs have gained, so that it knows the chunks that a running node has moved or deleted. */
  refresh(): Promise<void> {
    return this.#scan(false)
  }

  /** Scans the whole logs. They also have deleted and quarantined copies, and those that a damaged index has lost. */
  async searchFurther(): Promise<void> {
    await this.#scan(true)
  }

  async read(chunk: PageChunk): Promise<Uint8Array> {
    const salvaged = await this.#copies.read(chunk)
    if (salvaged.badBlocks.size === 0) return salvaged.bytes
    const stripe = stripeOf(this.#kv, chunk.id)
    if (stripe !== undefined) {
      const release = await this.#decoding.acquire()
      const read = (member: PageChunk): Promise<Salvaged> => this.#copies.read(member)
      await decodeBlocks(this.#env.erasureKernel ?? plainKernel, stripe, chunk.id, salvaged, read).finally(release)
      if (salvaged.badBlocks.size === 0 && matchesRoot(this.#sum, salvaged.bytes, chunk)) return salvaged.bytes
    }
    chunkMemory.giveBack(salvaged.bytes)
    const decoding = stripe === undefined ? '' : `, and its stripe has fewer than ${stripe.k} intact members`
    throw new StoreError('DATA_LOST', `chunk ${formatChunkId(chunk.id)} ${salvaged.problem}${decoding}`)
  }

  async has(chunk: PageChunk): Promise<boolean> {
    if (this.#isStored(chunk)) return true
    const stripe = stripeOf(this.#kv, chunk.id)
    return stripe !== undefined && stripe.members.filter((one) => one && this.#isStored(one)).length >= stripe.k
  }

  async absentDisks(chunk: PageChunk): Promise<string[]> {
    const records = recordsOf(this.#kv)
    const numbers = (stripeOf(this.#kv, chunk.id)?.members ?? [chunk])
      .flatMap((member) => (member && records.get(keys.chunk(member.id), rawChunkRecord)?.replicas) ?? [])
      .flatMap(({ disk, state }) => (state === 'missing' || state === 'deleting' ? [] : disk))
    return [...new Set(numbers)].flatMap((number) => {
      const disk = records.get(keys.disk(number), diskRecord)
      return disk === undefined || this.#isGiven(disk) ? [] : this.#describe(disk)
    })
  }

  async coverage(): Promise<Coverage> {
    const known: DiskRecord[] = []
    for await (const { value } of this.#kv.iterate({ gte: keys.disk(0), lt: prefixEnd('k') }))
      known.push(decode(diskRecord, value))
    const absent = known.filter((disk) => !disk.removed && !this.#isGiven(disk))
    const { gaps, later } = this.#state
    return {
      gaps: [...gaps, ...(later === 'unwanted' ? [] : this.#gapsOfMachines(known, absent))],
      unnamed: await countUnnamed(this.#kv, this.#catalog, later),
      otherDisks: absent.map((disk) => this.#describe(disk)).sort(),
    }
  }

  async close(): Promise<void> {
    for (const { extents } of this.#disks) extents.close()
  }

  #isGiven({ id }: DiskRecord): boolean {
    return this.#disks.some(({ diskId }) => diskId === id)
  }

  /** A machine moves its journal away from a disk that is absent, and that disk then shows nothing of the later changes. */
  #gapsOfMachines(known: readonly DiskRecord[], absent: readonly DiskRecord[]): Gap[] {
    const withJournal = this.#disks.filter(({ disk }) => this.#state.journalDisks.includes(disk.backups.path))
    const owners = known
      .filter(({ id }) => withJournal.some(({ diskId }) => diskId === id))
      .map((disk) => this.#ownerOf(disk))
    const lacking = new Set(absent.filter(({ state }) => state !== 'failed').map((disk) => this.#ownerOf(disk)))
    if (owners[0] === undefined || owners.some((owner) => !lacking.has(owner))) return []
    const problem = `${owners[0]} has disks that were not given, and its journal may go on there`
    return [{ kind: 'disk', problem, advice: addDisksAdvice }]
  }

  #ownerOf({ node }: DiskRecord): string {
    const machine = recordsOf(this.#kv).get(keys.node(node), nodeRecord)?.machine
    return machine === undefined ? `node ${node}` : `machine ${machine}`
  }

  #describe(disk: DiskRecord): string {
    return `${disk.path || `disk ${disk.id}`} of ${this.#ownerOf(disk)}${disk.serial ? ` (serial ${disk.serial})` : ''}`
  }

  #isStored(chunk: PageChunk): boolean {
    return this.#catalog.copiesOf(chunk).some(({ isCurrent }) => isCurrent)
  }

  async #scan(isWhole: boolean): Promise<void> {
    const disks = this.#disks
    const { signal, onWork } = this.#env
    const extents = new Map<DiskSearch, number[]>()
    for (const disk of disks) extents.set(disk, await disk.extentsToScan(isWhole))
    const total = [...extents.values()].flat().length
    const subject = isWhole ? 'search the logs for missing chunks' : 'scan the logs'
    let done = 0
    await forEachDisk(disks, logsAtOnce, async (disk) => {
      for (const extent of extents.get(disk) ?? []) {
        throwIfAborted(signal)
        await disk.scan(extent)
        onWork?.({ work: 'export', subject, unit: 'extents', done: ++done, total })
      }
    })
  }
}

async function forEachDisk(
  disks: readonly DiskSearch[],
  atOnce: number,
  work: (disk: DiskSearch) => Promise<void>,
): Promise<void> {
  for await (const _ of readAhead(disks, atOnce, work));
}
