/** Tells the operator what a limited scatter width gains. */

import { lossChance } from '../../../core/placement/copysets.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export function logScatter(context: LeaderContext, nodes: number): void {
  const { scatterWidth } = context.config.placement
  if (scatterWidth === 0 || nodes < 3) return
  const chance = Number(lossChance(nodes, 3, scatterWidth).toPrecision(2))
  context.log.info('copies are kept in groups of nodes', {
    scatterWidth,
    nodes,
    lossChanceOfThreeFailures: chance,
  })
}
