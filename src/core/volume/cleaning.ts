/**
 * Plans cleaning: the live extents of a few layers are copied to one new layer, which replaces them.
 *
 * The layers need not be neighbours. No layer hides a live extent, so it may move up to the place of the newest input.
 */

import { cover, ExtentList, firstAfter, overlay, type SortedRanges, zeros } from './extents.ts'
import { entryBytes, headerBytes, LayoutBuilder } from './format.ts'
import type { MergePlan } from './merge-policy.ts'

export interface LayerUse {
  /** The size of the layer after cleaning. */
  readonly liveBytes: number
  /** It has live data in a range that was trimmed since. */
  readonly isTrimmed: boolean
}

/** What is visible of `lists`, with zeros in place of the data in `trims`. */
export function liveExtents(lists: readonly ExtentList[], trims: SortedRanges): LiveExtents {
  const visible = overlay(lists)
  const trimmed = new Set<number>()
  if (trims.count === 0) return { lists, extents: visible, trimmed }
  const extents = new ExtentList(visible.count + 2 * trims.count)
  for (let index = 0; index < visible.count; index++) {
    const source = visible.sourceAt(index)
    let offset = visible.startAt(index)
    const keepUntil = (end: number): void => {
      if (end > offset) extents.push(offset, end - offset, visible.positionAt(index, offset), source)
    }
    if (visible.positionAt(index) !== zeros) {
      cover(trims, [offset, visible.endAt(index)], (_, from, to) => {
        keepUntil(from)
        extents.push(from, to - from, zeros, source)
        trimmed.add(source)
        offset = to
      })
    }
    keepUntil(visible.endAt(index))
  }
  return { lists, extents, trimmed }
}

export interface LiveExtents {
  /** The extents of each layer, from the oldest. */
  readonly lists: readonly ExtentList[]
  readonly extents: ExtentList
  /** The layers whose data the trims have replaced. */
  readonly trimmed: ReadonlySet<number>
}

function hasData(list: ExtentList, start: number, end: number): boolean {
  for (let index = firstAfter(list, start); index < list.count && list.startAt(index) < end; index++) {
    if (list.positionAt(index) !== zeros) return true
  }
  return false
}

/** A zero extent is needed while an older layer that stays has data in its range. */
function isNeeded({ lists, extents }: LiveExtents, index: number, removed?: ReadonlySet<number>): boolean {
  if (extents.positionAt(index) !== zeros) return true
  for (let older = 0; older < extents.sourceAt(index); older++) {
    if (removed?.has(older) === true) continue
    if (hasData(lists[older] as ExtentList, extents.startAt(index), extents.endAt(index))) return true
  }
  return false
}

export function layerUses(live: LiveExtents): LayerUse[] {
  const { extents, lists, trimmed } = live
  const uses = lists.map((_, layer) => ({ liveBytes: 0, isTrimmed: trimmed.has(layer) }))
  for (let index = 0; index < extents.count; index++) {
    if (!isNeeded(live, index)) continue
    const use = uses[extents.sourceAt(index)] as (typeof uses)[number]
    const dataBytes = extents.positionAt(index) === zeros ? 0 : extents.lengthAt(index)
    use.liveBytes = (use.liveBytes || headerBytes) + entryBytes + dataBytes
  }
  return uses
}

/** The layer that replaces the `chosen` ones, which have `replacedBytes` together. */
export function planCleaning(live: LiveExtents, chosen: ReadonlySet<number>, replacedBytes: number): MergePlan {
  const isKept = (index: number): boolean => chosen.has(live.extents.sourceAt(index)) && isNeeded(live, index, chosen)
  return planCopy(live.extents, isKept, replacedBytes)
}

/** An object with some of `extents`. It has no padding if that would make it as large as what it replaces. */
export function planCopy(extents: ExtentList, isKept: (index: number) => boolean, replacedBytes: number): MergePlan {
  const visible = new ExtentList(extents.count)
  const builder = new LayoutBuilder(extents.count)
  for (let index = 0; index < extents.count; index++) {
    if (!isKept(index)) continue
    visible.push(extents.startAt(index), extents.lengthAt(index), extents.positionAt(index), extents.sourceAt(index))
    builder.add(extents.startAt(index), extents.lengthAt(index), extents.positionAt(index) !== zeros)
  }
  const padded = builder.finish()
  return { visible, layout: padded.size < replacedBytes ? padded : builder.finish('packed') }
}

/** Layers in order of their offsets, with all live data and at most `layerBytes` of it each. There is at least one. */
export function planRewrite({ extents }: LiveExtents, layerBytes: number): MergePlan[] {
  const plans: MergePlan[] = []
  let pieces: { index: number; from: number; length: number }[] = []
  let leftBytes = layerBytes
  const finish = (): void => {
    const part = new ExtentList(pieces.length)
    for (const { index, from, length } of pieces) {
      part.push(from, length, extents.positionAt(index, from), extents.sourceAt(index))
    }
    plans.push(planCopy(part, () => true, Number.POSITIVE_INFINITY))
    pieces = []
    leftBytes = layerBytes
  }
  for (let index = 0; index < extents.count; index++) {
    if (extents.positionAt(index) === zeros) continue
    for (let from = extents.startAt(index); from < extents.endAt(index);) {
      if (leftBytes === 0) finish()
      const length = Math.min(leftBytes, extents.endAt(index) - from)
      pieces.push({ index, from, length })
      leftBytes -= length
      from += length
    }
  }
  finish()
  return plans
}
