/** Chooses the layers of a region to merge, and computes the result. Layers are listed from the oldest. */

import { type ExtentList, overlay, zeros } from './extents.ts'
import { type Layout, LayoutBuilder } from './format.ts'

/** A region is rewritten when it stores this many times its live bytes. A lower factor means more rewrites. */
export const wasteFactors = { busy: 2, idle: 1.25 } as const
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
 * and keeps the number of layers low. Layers of `largeBytes` or more are left alone, unless the region has too many.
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
  return sizes.length >= mergeLayersMax ? { from: 0, to: mergeLayersMax } : undefined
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

/** The inputs of which nothing is visible. The newest is never among them, because its sequence hides older log records. */
export function hiddenLayers({ visible }: MergePlan, inputs: number): number[] {
  const hidden = new Set(Array.from({ length: Math.max(0, inputs - 1) }, (_, index) => index))
  for (let index = 0; index < visible.count; index++) hidden.delete(visible.sourceAt(index))
  return [...hidden]
}
