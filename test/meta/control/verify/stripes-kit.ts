/** Failures of stripes and the commands that inspect them, on the simulated cluster. */

import { expect } from 'chai'
import type { Fsck } from '../../../../src/sdk/api/maintenance-types.ts'
import { runHoldfast, type Said } from '../../../support/command-line.ts'
import type { ListedStripe, StripeCluster } from '../../../support/stripes.ts'

let clients = 0

export function holdfast(cluster: StripeCluster, ...args: string[]): Promise<Said> {
  return runHoldfast(args, { connect: async () => cluster.client(`cli${++clients}`) })
}

/** The output of `fsck --json`, with the exit code. */
export async function fsckOf(cluster: StripeCluster, ...flags: string[]): Promise<Fsck & { code: number }> {
  const { code, out, err } = await holdfast(cluster, 'fsck', '--json', ...flags)
  expect(out, err).not.to.equal('')
  return { ...(JSON.parse(out) as Fsck), code }
}

export async function pauseRepair({ store }: StripeCluster): Promise<void> {
  await store.admin.repair.pause({ all: true, force: true })
}

/** Converts one object of four chunks, and pauses repair so that damage stays. */
export async function oneStripe(cluster: StripeCluster): Promise<ListedStripe> {
  await cluster.put('cat', 4)
  const [stripe] = await cluster.convert()
  await cluster.until('only the members are listed', async () =>
    (await cluster.stripes()).every(({ members }) => members.every(({ chunk }) => chunk?.replicas.length === 1)),
  )
  await pauseRepair(cluster)
  return stripe as ListedStripe
}

export function nodeAt({ nodes }: ListedStripe, position: number): string {
  return nodes[position]?.[0] ?? ''
}

export function idAt({ members }: ListedStripe, position: number): number {
  return members[position]?.id ?? 0
}

export async function crash(cluster: StripeCluster, ...nodes: string[]): Promise<void> {
  for (const node of nodes) cluster.node(node).crash()
  await cluster.until('the nodes are down', async () => {
    const status = await cluster.store.admin.status()
    return status.nodes.every(({ id, health }) => !nodes.includes(id) || health === 'down')
  })
}

export function rot(cluster: StripeCluster, stripe: ListedStripe, position: number): void {
  for (const disk of cluster.node(nodeAt(stripe, position)).disks) disk.rot(idAt(stripe, position))
}
