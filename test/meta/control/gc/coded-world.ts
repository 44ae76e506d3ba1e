/** A controller world with 4+2 stripes that the test seals itself, so that it knows where every replica is. */

import { expect } from 'chai'
import type { NodeAction } from '../../../../src/meta/control/placement/node-actions.ts'
import { FakeNode, hex } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

/** The age keeps the leader from converting anything by itself. */
export const fourTwo = { k: 4, m: 2, afterMs: 86_400_000 }

export class CodedWorld {
  readonly world: ControlWorld
  #objects = 0

  private constructor(world: ControlWorld) {
    this.world = world
  }

  /** `zones`: one letter for each node. */
  static async make(zones: string, waitMs = 0): Promise<CodedWorld> {
    const waits = { waitDegradedMs: waitMs, waitAtRiskMs: waitMs, stopGraceMs: 0, stormMs: 0 }
    const world = await ControlWorld.make([], { repair: { ...waits, copiesMax: 8, copiesPerNode: 4 } }, 3)
    const coded = new CodedWorld(world)
    for (const zone of zones) await coded.addNode(zone)
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    await world.propose({ kind: 'setErasure', bucket: 'pets', policy: [fourTwo] })
    return coded
  }

  async addNode(zone: string): Promise<void> {
    const node = new FakeNode(this.world, this.world.nodes.length + 1, zone)
    node.versionMax = 3
    this.world.nodes.push(node)
    node.attach()
    await this.world.settle()
  }

  /**
   * Seals a stripe with member i on node i + 1, and returns the members. `givenUp`: the other two nodes of each data
   * member. `before` runs just before the seal.
   */
  async seal(
    before?: (members: number[]) => void,
    givenUp = (node: number) => [node + 1, node + 2],
  ): Promise<number[]> {
    const { world } = this
    const key = `cat${this.#objects++}`
    const data = await world.put({ [key]: [1, 2, 3, 4].map((node) => [node, ...givenUp(node)]) }, undefined, 3)
    const lease = await world.lease()
    const parity = [lease, lease + 1]
    for (const [i, id] of parity.entries()) world.node(5 + i).chunks.set(id, 'good')
    const bucket = (await world.machine.queries.erasureBuckets())[0]?.bucket ?? 0
    const manifest = (await world.machine.queries.chunk(data[0] ?? 0))?.commitId ?? ''
    before?.([...data, ...parity])
    const reply = await world.propose({
      kind: 'sealStripe',
      bucket,
      manifest,
      lease,
      zones: 1,
      data: data.map((id, i) => ({ id, part: 0, page: 0, ...this.on(i + 1) })),
      parity: parity.map((id, i) => ({ id, root: new Uint8Array(8), ...this.on(5 + i) })),
    })
    expect(reply.ok ? '' : reply.message).to.equal('')
    return [...data, ...parity]
  }

  /** Like `seal`, and waits until only one replica of each member is left. */
  async settled(): Promise<number[]> {
    const members = await this.seal()
    await this.atRest(members)
    return members
  }

  /** Waits until each member is listed once, and is stored only there, on a running node of its own. */
  async atRest(members: readonly number[]): Promise<void> {
    await this.world.until('at rest', async () => {
      const listed = await Promise.all(members.map(async (id) => (await this.world.copiesOf(id)).join()))
      const isExact = members.every((id, i) => this.holders(id).length === 1 && this.holders(id)[0] === listed[i])
      return isExact && new Set(listed).size === members.length
    })
  }

  on(node: number): { disk: number; generation: number } {
    const { disk, generation } = this.world.node(node)
    return { disk, generation }
  }

  /** The running nodes that store the chunk, intact or not. */
  holders(chunk: number): string[] {
    return this.world.nodes.flatMap((node) => (node.alive && node.chunks.has(chunk) ? [node.id] : []))
  }

  /** Gives chunks a further valid replica, each on the node beside it, in one entry. */
  async copy(...copies: readonly (readonly [chunk: number, node: number])[]): Promise<void> {
    for (const [chunk, node] of copies) this.world.node(node).chunks.set(chunk, 'good')
    const changes = copies.map(([chunk, node]) => ({ chunk, ...this.on(node), change: 'copied', finding: '' }) as const)
    await this.world.propose({ kind: 'replicas', changes })
  }

  async kill(...nodes: number[]): Promise<void> {
    for (const node of nodes) this.world.node(node).kill()
    for (const node of nodes) {
      await this.world.until('down', async () => (await this.world.machine.queries.disk(node))?.live === false)
    }
  }

  /** The commands of one kind that all nodes have received. */
  orders(kind: string): string[] {
    return this.world.nodes.flatMap((node) => node.orders.filter((order) => order.startsWith(kind)))
  }

  forgetOrders(): void {
    for (const node of this.world.nodes) node.orders.length = 0
  }

  async direct(node: string, action: NodeAction, force = false) {
    const { done, impact } = await this.world.control.directNode({ node, action, forMs: 0, disk: 0, force })
    return { done, ...impact }
  }
}
