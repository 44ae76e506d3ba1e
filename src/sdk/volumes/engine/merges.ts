/**
 * Merges the layers of a region. One commit puts the result and deletes the inputs.
 *
 * Invariant: a step writes about one spill, unless the disks have ample room or a single input has more live data.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import {
  type LayerUse,
  layerUses,
  type LiveExtents,
  liveExtents,
  planCleaning,
  planCopy,
  planRewrite,
} from '../../../core/volume/cleaning.ts'
import type { SortedRanges } from '../../../core/volume/extents.ts'
import { unionOf } from '../../../core/volume/memory-table.ts'
import {
  firstWithin,
  mergeLayersMax,
  type MergePlan,
  planMerge,
  smallLayerRun,
  wasteFactors,
} from '../../../core/volume/merge-policy.ts'
import { changesMax, type Fence, totalSize } from '../fence.ts'
import { isFull } from '../outages.ts'
import type { Layer } from './layers.ts'
import { type Input, inputOf, mergedBytes } from './merged-bytes.ts'
import type { Region } from './region.ts'
import type { LogRecord, VolumeState } from './state.ts'

const mergesAtOnce = 2
/** A layer with less dead data than this share is not worth its rewrite. */
const deadShareMin = 1 / 32

interface Candidate extends LayerUse {
  readonly layer: Layer
}

/** The layers of a region at one instant, and what is live in them. */
interface Survey {
  readonly region: Region
  readonly layers: readonly Layer[]
  /** From the one with the largest share of dead data. */
  readonly ranked: readonly Candidate[]
  load(): Promise<{ readonly inputs: readonly Input[]; readonly live: LiveExtents }>
}

const liveShare = ({ layer, liveBytes }: Candidate): number => liveBytes / Math.max(1, layer.size)
const liveSize = ({ liveBytes }: Candidate): number => liveBytes
const layersOf = (candidates: readonly Candidate[]): Layer[] => candidates.map(({ layer }) => layer)
const listsOf = (inputs: readonly Input[]): LiveExtents['lists'] => inputs.map(({ layout }) => layout.extents)

export class Merges {
  readonly #state: VolumeState
  readonly #fence: Fence
  readonly #slots = new Semaphore(mergesAtOnce)

  constructor(state: VolumeState, fence: Fence) {
    this.#state = state
    this.#fence = fence
  }

  /** True if merges have fallen so far behind that the region's next spill should wait for them. */
  isOverdue(region: Region): boolean {
    const { space } = this.#state
    const allowedBytes =
      space.factor < wasteFactors.busy
        ? space.factor * region.liveBytes
        : (wasteFactors.busy + 1) * Math.max(region.liveBytes, space.spillBytes)
    return region.layers.length >= mergeLayersMax || region.storedBytes > allowedBytes
  }

  /** Merges until the region has few layers and stores at most `factor` times its live bytes, or less if space is short. */
  async compact(region: Region, factor: number): Promise<void> {
    const { space } = this.#state
    const step = async (): Promise<boolean> => {
      await space.refreshIfStale()
      return this.#step(region, Math.min(factor, space.factor))
    }
    for (let isDone = false; !isDone;) isDone = !(await this.#exclusively(region, step))
  }

  /** Release 0.3 merged a region into one layer. Cleaning such a layer does not fit into the reserve of full disks. */
  hasOversizedLayer({ layers }: Region): boolean {
    return layers.some(({ size }) => size > this.#state.space.stepBytesMax)
  }

  /** Rewrites the region as small layers, if that leaves room for other writers and ends no sharing. */
  split(region: Region): Promise<void> {
    const { space } = this.#state
    return this.#exclusively(region, async () => {
      if (!space.hasRoomFor(region.storedBytes) || (await space.shared(region.layers)).size > 0) return
      await this.#rewrite(await this.#survey(region, false), (sizes) => Math.max(...sizes) <= space.stepBytesMax)
    })
  }

  /** Frees about `bytes` after a refused commit, also by the trims in memory. Returns how many it has freed. */
  async free(region: Region, bytes: number, isQuota: boolean): Promise<number> {
    const step = async (): Promise<number> => {
      const survey = await this.#survey(region, true)
      const { worthwhile } = await this.#candidates(survey, isQuota)
      // The smallest step is the most likely to fit.
      const chosen = firstWithin(worthwhile, liveSize, 0, 1)
      return chosen.length === 0 ? 0 : this.#clean(survey, chosen)
    }
    let freed = 0
    for (let gain = 1; gain > 0 && freed < bytes; freed += gain) gain = await this.#exclusively(region, step)
    return freed
  }

  /**
   * Makes trims durable without a new object, by taking their data out of the layers and log records that have it.
   * No record may be newer than `trims`. The caller holds the region's `spilling` lock.
   */
  erase(region: Region, trims: SortedRanges): Promise<void> {
    region.trimsGoFirst = true
    return this.#exclusively(region, async () => {
      for (;;) {
        const survey = await this.#survey(region, true)
        const next = survey.ranked.find(({ isTrimmed }) => isTrimmed)
        if (next === undefined) break
        await this.#clean(survey, [next])
      }
      for (const record of this.#state.log) if (record.uncovered.has(region)) await this.#eraseFromRecord(record, trims)
    })
  }

  async #eraseFromRecord(record: LogRecord, trims: SortedRanges): Promise<void> {
    const state = this.#state
    const { key, size, sequence } = record
    const inputs = await this.#inputs([{ key, size, sequence, isRetired: true }])
    const { extents, trimmed } = liveExtents(listsOf(inputs), trims)
    if (trimmed.size === 0) return
    const plan = planCopy(extents, () => true, size)
    const output = { key: state.newKey({ region: undefined, sequence }), size: plan.layout.size }
    await this.#fence.commit({
      puts: [{ ...output, body: () => mergedBytes(state.env, plan, inputs) }],
      deletes: [{ key, size }],
      freesSpace: true,
      applied: () => void Object.assign(record, output),
    })
  }

  #exclusively<T>(region: Region, work: () => Promise<T>): Promise<T> {
    return region.merging.run(async () => {
      const release = await this.#slots.acquire()
      return work().finally(release)
    })
  }

  /** Returns false if there was nothing to do. */
  async #step(region: Region, factor: number): Promise<boolean> {
    const { layers, storedBytes } = region
    const [oldest] = layers
    if (oldest === undefined) return false
    if (layers.length === 1 && storedBytes === 0) {
      if (this.#hasRecordsBefore(oldest.sequence)) return false
      await this.#commit(region, layers, [], [])
      return true
    }
    const isWasteful = storedBytes === 0 || storedBytes > factor * region.liveBytes
    return (isWasteful && (await this.#reclaim(region, factor))) || this.#join(region)
  }

  /** Frees space if that pays. */
  async #reclaim(region: Region, factor: number): Promise<boolean> {
    const { space } = this.#state
    const survey = await this.#survey(region, false)
    const { layers, ranked } = survey
    const hidden = ranked.filter(({ layer, liveBytes }) => liveBytes === 0 && layer !== layers.at(-1))
    if (hidden.length > 0) return this.#clean(survey, hidden.slice(0, mergeLayersMax)).then(() => true)
    const excessBytes = totalSize(layers) - factor * region.liveBytes
    if (excessBytes <= 0) return false
    const mayRewrite = space.factor === wasteFactors.busy && space.isAmpleFor(totalSize(layers))
    const shrinks = (sizes: number[]): boolean => sizes.reduce((sum, size) => sum + size) < totalSize(layers)
    if (mayRewrite && (await this.#rewrite(survey, shrinks))) return true
    const { worthwhile, sharedBytes } = await this.#candidates(survey, space.isQuotaNearer)
    if (worthwhile.length === 0 || excessBytes <= sharedBytes) return false
    await this.#clean(survey, firstWithin(worthwhile, liveSize, space.spillBytes, 1))
    return true
  }

  /** Lowers the number of layers. */
  async #join(region: Region): Promise<boolean> {
    const { space } = this.#state
    const { layerBytes } = space
    const { layers } = region
    const runWithout = (left: ReadonlySet<Layer>): Layer[] => {
      const sizes = layers.map((layer) => (left.has(layer) ? layerBytes : layer.size))
      const run = smallLayerRun(sizes, space.spillBytes / 2)
      return run === undefined ? [] : layers.slice(run.from, run.to)
    }
    let run = runWithout(new Set())
    if (run.length > 0 && space.factor < wasteFactors.busy) run = runWithout(await space.shared(layers))
    if (run.length > 0) {
      const merged = firstWithin(run, ({ size }) => size, layerBytes, 2)
      const inputs = await this.#inputs(merged)
      const plan = planMerge(listsOf(inputs), merged[0] === layers[0])
      const belowBytes = space.isTight ? totalSize(merged) : Number.POSITIVE_INFINITY
      await this.#commit(region, merged, inputs, [this.#withPageSums(plan, belowBytes)])
    } else if (layers.length >= mergeLayersMax) {
      const survey = await this.#survey(region, false)
      const smallest = survey.ranked.toSorted((a, b) => a.liveBytes - b.liveBytes)
      await this.#clean(survey, firstWithin(smallest, liveSize, layerBytes, 2))
    } else return false
    return true
  }

  /** Only committed layers hide data. With `appliesTrims`, the trims in memory turn it into zeros. */
  async #survey(region: Region, appliesTrims: boolean): Promise<Survey> {
    const { layers, trimmedBytes, measured } = region
    const trims = unionOf(appliesTrims ? region.tables.flatMap((table) => table.trims) : [])
    let loading: ReturnType<Survey['load']> | undefined
    const load: Survey['load'] = () =>
      (loading ??= this.#inputs(layers).then((inputs) => ({ inputs, live: liveExtents(listsOf(inputs), trims) })))
    let uses = trims.count === 0 && measured?.layers === layers ? measured.uses : undefined
    if (uses === undefined) {
      const { live } = await load()
      uses = layerUses(live)
      const { size } = planMerge([live.extents], true).layout
      region.liveBytes = Math.max(0, size - (region.trimmedBytes - trimmedBytes))
      region.measured = trims.count === 0 ? { layers, uses } : undefined
    }
    const candidates = uses.map((use, at) => ({ ...use, layer: layers[at] as Layer }))
    return { region, layers, load, ranked: candidates.sort((a, b) => liveShare(a) - liveShare(b)) }
  }

  /** The layers whose cleaning frees space, and the dead bytes of those that are left out because they are shared. */
  async #candidates({ ranked }: Survey, isQuota: boolean): Promise<{ worthwhile: Candidate[]; sharedBytes: number }> {
    const { space } = this.#state
    const wasteful = ranked
      .filter(({ layer, liveBytes }) => liveBytes < layer.size && space.mayMerge(liveBytes))
      .filter((one) => one.isTrimmed || liveShare(one) <= 1 - deadShareMin)
    const shared = await space.shared(isQuota ? [] : layersOf(wasteful.filter(({ liveBytes }) => liveBytes > 0)))
    const left = wasteful.filter(({ layer }) => shared.has(layer))
    return {
      worthwhile: wasteful.filter(({ layer }) => !shared.has(layer)),
      sharedBytes: left.reduce((sum, { layer, liveBytes }) => sum + layer.size - liveBytes, 0),
    }
  }

  /** Replaces the chosen layers by one with their live extents. Returns the bytes that this frees. */
  async #clean(survey: Survey, chosen: readonly Candidate[]): Promise<number> {
    const { region, layers } = survey
    const { inputs, live } = await survey.load()
    const merged = layersOf(chosen).sort((a, b) => a.sequence - b.sequence)
    const bare = planCleaning(live, new Set(merged.map((layer) => layers.indexOf(layer))), totalSize(merged))
    const plan = this.#withPageSums(bare, totalSize(merged))
    // The newest layer stays even if it is empty. Its sequence must hide older log records for as long as there are any.
    const isNeeded = plan.layout.size > 0 || merged.at(-1) === layers.at(-1)
    await this.#commit(region, merged, inputs, isNeeded ? [plan] : [])
    return totalSize(merged) - plan.layout.size
  }

  /** Rewrites the whole region in order, which also undoes its fragmentation. Returns false if that cannot be done. */
  async #rewrite(survey: Survey, isGain: (sizes: number[]) => boolean): Promise<boolean> {
    const { region, layers } = survey
    const { inputs, live } = await survey.load()
    const plans = planRewrite(live, this.#state.space.layerBytes).map((plan) => this.#withPageSums(plan))
    if (layers.length + plans.length > changesMax || plans.length > (layers.at(-1) as Layer).sequence) return false
    if (!isGain(plans.map(({ layout }) => layout.size))) return false
    try {
      await this.#commit(region, layers, inputs, plans)
      return true
    } catch (error) {
      if (isFull(error)) return false
      throw error
    }
  }

  /** A step that must free space goes without the checksums if they would take that space. */
  #withPageSums(plan: MergePlan, belowBytes = Number.POSITIVE_INFINITY): MergePlan {
    const layout = this.#state.layerLayout(plan.layout)
    return layout.size < belowBytes ? { ...plan, layout } : plan
  }

  #inputs(layers: readonly Layer[]): Promise<Input[]> {
    this.#fence.checkNotHeld()
    return Promise.all(layers.map((layer) => inputOf(this.#state.reader, layer)))
  }

  /** The outputs of a rewrite do not overlap, so they may take any sequences up to that of the newest input. */
  async #commit(region: Region, layers: readonly Layer[], inputs: readonly Input[], plans: MergePlan[]): Promise<void> {
    const state = this.#state
    const { space, env } = state
    const outputs = plans.map(({ layout: { size } }, at): Layer => {
      const sequence = (layers.at(-1) as Layer).sequence - at
      return { key: state.newKey({ region: region.number, sequence }), size, sequence }
    })
    const puts = outputs.map((output, at) => ({
      ...output,
      body: () => mergedBytes(env, plans[at] as MergePlan, inputs),
    }))
    const bytes = totalSize(outputs)
    const mayNeedReserve = bytes > 0 && (space.factor < wasteFactors.busy || env.shortage.isRecent)
    const shared = await space.shared(mayNeedReserve ? layers : [])
    const freesSpace = bytes <= totalSize(layers) - totalSize([...shared])
    const applied = (): void => state.replaceLayers(region, layers, outputs)
    await space.write(bytes, () => this.#fence.commit({ puts, deletes: layers, freesSpace, applied }))
    space.noteChange(totalSize(layers))
    if (bytes < totalSize(layers)) env.shortage.noteFreed()
  }

  #hasRecordsBefore(sequence: number): boolean {
    return [...this.#state.log].some((record) => record.sequence < sequence)
  }
}
