/** Chooses the layers of a region to merge, and computes the result. Layers are listed from the oldest. */

import { type ExtentList, overlay, zeros } from './extents.ts'
import { type Layout, LayoutBuilder } from './format.ts'

/** A region is cleaned when it stores this many times its live bytes. A lower factor means more rewrites. */
export const wasteFactors = { busy: 2, idle: 1.25, least: 1.1 } as const
/** The most inputs of one merge. Their deletes must fit in one commit. */
export const mergeLayersMax = 100
const tierLayers = 8
const smallestTier = 3

/** Layers `from` to `to`, exclusive. */
export interface LayerRun {
  readonly from: number
  readonly to: number
}

/**
 * Finds eight layers of one size class that only smaller ones separate. Merging by class rewrites each byte once per class,
 * and keeps the number of layers low. Layers of `largeBytes` or more are left alone.
 */
export function smallLayerRun(sizes: readonly number[], largeBytes: number): LayerRun | undefined {
  const tiers = sizes.map((size) =>
    size >= largeBytes ? -1 : Math.min(smallestTier, Math.floor(Math.log2(largeBytes / size) / Math.log2(tierLayers))),
  )
  for (let tier = smallestTier; tier >= 0; tier--) {
    let from = 0
    let found = 0
    for (const [index, other] of tiers.entries()) {
      if (other < tier) {
        from = index + 1
        found = 0
      } else if (other === tier && ++found === tierLayers) {
        return { from: Math.max(from, index + 1 - mergeLayersMax), to: index + 1 }
      }
    }
  }
  return undefined
}

export interface MergePlan {
  /** What is visible of the inputs. */
  readonly visible: ExtentList
  readonly layout: Layout
}

/** `includesOldest` says that no layer lies below the inputs. Only then may zero extents go, or trimmed data would return. */
export function planMerge(inputs: readonly ExtentList[], includesOldest: boolean): MergePlan {
  const visible = overlay(inputs)
  const builder = new LayoutBuilder(visible.count)
  for (let index = 0; index < visible.count; index++) {
    const isData = visible.positionAt(index) !== zeros
    if (isData || !includesOldest) builder.add(visible.startAt(index), visible.lengthAt(index), isData)
  }
  return { visible, layout: builder.finish() }
}

/** The first of `items` that have at most `bytesMax` together, but at least `least` of them. */
export function firstWithin<T>(
  items: readonly T[],
  bytesOf: (item: T) => number,
  bytesMax: number,
  least: number,
): T[] {
  let bytes = 0
  return items.slice(0, mergeLayersMax).filter((item, at) => (bytes += bytesOf(item)) <= bytesMax || at < least)
}

/**
 * How many times its live bytes a region may store, if `roomBytes` are left beside `usedBytes`. All volumes apply the same
 * factor, so they share the room in proportion to their sizes without knowing of each other.
 */
export function wasteFactor(roomBytes: number, usedBytes: number): number {
  if (roomBytes <= 0) return 1
  return Math.min(wasteFactors.busy, Math.max(wasteFactors.least, 1 + (2 * roomBytes) / usedBytes))
}
