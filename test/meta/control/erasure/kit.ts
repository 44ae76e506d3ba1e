/** Helpers for the tests of conversion: hooks at its steps, and checks of what the disks really hold. */

import assert from 'node:assert/strict'
import { type OrderBody, Orders } from '../../../../src/meta/control/nodes/orders.ts'
import { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { bucket, type ListedStripe, type StripeCluster } from '../../../support/stripes.ts'
import { restoreMeta } from '../../../../src/meta/recovery/restore.ts'
import type { MetaHost } from '../../../../src/sim/cluster/meta-host.ts'
import { Seeded } from '../../../../src/sim/world/seed.ts'
import { simEntropy, simHasher } from '../../../../src/sim/world/sinks.ts'

export interface Step {
  /** The kind of a proposal, the purpose of a Combine, or the name of another command to a node. */
  readonly name: string
  /** The storage node that gets the command. */
  readonly node?: string
  readonly body?: OrderBody
}

/** Calls `before` ahead of every proposal and command of any leader while `work` runs. The step waits for it. */
export async function withSteps<T>(before: (step: Step) => Promise<void> | void, work: () => Promise<T>): Promise<T> {
  /* oxlint-disable typescript/unbound-method */
  const [{ send }, { propose }] = [Orders.prototype, LeaderContext.prototype]
  /* oxlint-enable typescript/unbound-method */
  Orders.prototype.send = async function (this: Orders, body, deadlineMs) {
    await before({ name: body.combine?.purpose ?? Object.keys(body).join(), node: this.node, body })
    return send.call(this, body, deadlineMs)
  }
  LeaderContext.prototype.propose = async function (this: LeaderContext, proposal) {
    await before({ name: proposal.kind })
    return propose.call(this, proposal)
  }
  try {
    return await work()
  } finally {
    Orders.prototype.send = send
    LeaderContext.prototype.propose = propose
  }
}

/** Runs `act` ahead of the first step with this name that `work` causes. */
export async function atStep(name: string, act: (step: Step) => Promise<void> | void, work: () => Promise<unknown>) {
  let isReached = false
  await withSteps(async (step) => {
    if (step.name !== name || isReached) return
    isReached = true
    await act(step)
  }, work)
  assert.ok(isReached, `the step ${name} was reached`)
}

export async function assertContent(store: Store, key: string, expected: Uint8Array, name = bucket): Promise<void> {
  const bytes = await (await store.get(name, key)).bytes()
  assert.ok(Buffer.from(bytes).equals(expected), `${key} has its content`)
}

/** The chunk ids of all replicas on all disks. */
export function stored({ storages }: StripeCluster): number[] {
  return storages.flatMap(({ disks }) => disks.flatMap((disk) => disk.intactIds()))
}

export function untilStored(cluster: StripeCluster, replicas: number): Promise<void> {
  return cluster
    .until(`the disks hold ${replicas} replicas`, () => stored(cluster).length === replicas, 90_000)
    .catch((error: Error) => assert.fail(`they hold ${stored(cluster).length}: ${error.message}`))
}

/** Each member is on exactly one node, which is its own, and no zone has more than m of them. */
export function assertSpread(cluster: StripeCluster, stripes: readonly ListedStripe[]): void {
  const { topology } = cluster.leadership
  for (const { members, m } of stripes) {
    const nodes = members.flatMap(({ id }) => cluster.holders(id))
    assert.equal(nodes.length, members.length)
    assert.equal(new Set(nodes).size, members.length)
    if (topology.memberZones === 1) continue
    const zones = nodes.map((node) => topology.nodes.get(node)?.record.zone)
    for (const zone of zones) assert.ok(zones.filter((one) => one === zone).length <= m)
  }
}

export function widths(stripes: readonly ListedStripe[]): string[] {
  return stripes.map(({ k, m }) => `${k}+${m}`).sort()
}

export function logged(cluster: StripeCluster, event: string): number {
  return cluster.logged.filter((one) => one.event === event).length
}

export async function untilBlocked(cluster: StripeCluster, reason: RegExp): Promise<void> {
  await cluster.until(`conversion is blocked by ${reason}`, async () => reason.test((await cluster.survey()).blocked))
}

export async function backUp({ store }: StripeCluster): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = []
  await store.admin.backup(async (bytes) => {
    for await (const piece of bytes) pieces.push(Uint8Array.from(piece))
  })
  return pieces
}

/** Replaces the only meta node with one that is made from the backup. */
export async function restore(cluster: StripeCluster, pieces: readonly Uint8Array[]): Promise<void> {
  const [meta] = cluster.metas as [MetaHost]
  meta.crash()
  meta.wipe()
  meta.host.alive = true
  async function* bytes(): AsyncGenerator<Uint8Array> {
    yield* pieces
  }
  await restoreMeta(meta.stores(simEntropy(new Seeded(2))), simHasher, bytes(), {
    node: 'm1',
    addresses: [meta.address],
  })
  meta.crash()
  meta.start()
  await cluster.ready()
}
