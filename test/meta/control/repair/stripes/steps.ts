/** Steps that the tests of stripe repair share. */

import { expect } from 'chai'
import type { MetaConfig } from '../../../../../src/config/types.ts'
import type { ClusterStatus } from '../../../../../src/sdk/api/admin-types.ts'
import type { ListedStripe, StripeCluster } from '../../../../support/stripes.ts'

export const withRepair =
  (repair: Partial<MetaConfig['repair']>) =>
  (config: MetaConfig): MetaConfig => ({ ...config, repair: { ...config.repair, stormMs: 0, ...repair } })
export const config: (config: MetaConfig) => MetaConfig = withRepair({})

/** For each member, the running nodes with a current replica. */
function upNodes(c: StripeCluster, { nodes }: ListedStripe): string[][] {
  return nodes.map((own) => own.filter((id) => c.node(id).host.alive))
}

/** Waits until each member of each stripe has one replica, on a running node of its own. */
export async function whole(c: StripeCluster): Promise<ListedStripe[]> {
  const isWhole = (stripe: ListedStripe): boolean => {
    const nodes = upNodes(c, stripe)
    return nodes.every((own) => own.length === 1) && new Set(nodes.flat()).size === nodes.length
  }
  await c.until('all stripes are whole', async () => (await c.stripes()).every(isWhole))
  const stripes = await c.stripes()
  for (const stripe of stripes) {
    for (const [i, { id }] of stripe.members.entries()) expect(c.holders(id)).to.include(upNodes(c, stripe)[i]?.[0])
  }
  return stripes
}

export function mostInZone(c: StripeCluster, stripe: ListedStripe): number {
  const zones = upNodes(c, stripe).flatMap((own) => own.map((id) => c.leadership.topology.nodes.get(id)?.record.zone))
  return Math.max(...zones.map((zone) => zones.filter((one) => one === zone).length))
}

export async function crash(c: StripeCluster, ...ids: string[]): Promise<void> {
  for (const id of ids) c.node(id).crash()
  const { nodes } = c.leadership.topology
  await c.until('the nodes are down', () => ids.every((id) => nodes.get(id)?.record.health === 'down'))
  await c.sleep(200)
}

export async function converted(c: StripeCluster, chunks: number): Promise<ListedStripe[]> {
  await c.put('a', chunks)
  return c.convert('4+2')
}

export const codesOf = ({ codes }: ClusterStatus): string[] => codes.map(({ code }) => code)
export const nodeOf = (stripe: ListedStripe | undefined, position: number): string => stripe?.nodes[position]?.[0] ?? ''
export const pause = (c: StripeCluster): Promise<unknown> =>
  c.store.admin.repair.pause({ forMs: 600_000, all: true, force: true })

/** The chunks that were rebuilt or copied, in order. */
export function repaired(c: StripeCluster, message = 'member rebuilt'): unknown[] {
  return c.logged.filter(({ event }) => event === message).map(({ fields }) => fields['chunk'])
}
