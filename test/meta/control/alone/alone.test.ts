/** Two servers and a witness, on the real controllers and state machine: one server writes alone (pair rules 2 to 6). */

import { expect } from 'chai'
import { emptyBytes } from '../../../../src/base/bytes.ts'
import type { MetaConfig } from '../../../../src/config/types.ts'
import type { RaftReplicator } from '../../../../src/meta/common/raft-replicator.ts'
import { machineRefusal } from '../../../../src/meta/rpc/data/commit-machines.ts'
import { readClocks } from '../../../../src/meta/time/readings.ts'
import type { WriteConcern } from '../../../../src/model/states.ts'
import { type FakeNode, hex } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

/** Repair waits twelve times as long for a server. */
const waitDegradedMs = 3000
const repair = { waitDegradedMs, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 4, stormMs: 0 }

describe('controllers: one of two servers writes alone', () => {
  let world: ControlWorld
  let lease: number
  let chunks = 0

  afterEach(() => world.stopWithoutErrors())

  const nodesOn = (machine: string): FakeNode[] => world.nodes.filter((node) => node.machine === machine)
  const leader = () => world.control.leader()
  const writer = (): string | undefined => leader().topology.pair.writing?.machine
  const finding = async () => (await world.control.status()).codes?.find(({ code }) => code === 'WRITING_ALONE')
  const canLose = async () => (await world.control.status()).tolerance?.data?.machines
  const placed = (): number[] => world.control.place({ copies: 3, knowsMachines: true }).placements![0]!.disks!
  const kill = (machine: string): void => nodesOn(machine).forEach((node) => node.kill())
  const revive = (machine: string): void => nodesOn(machine).forEach((node) => node.restart())
  const store = (on: readonly number[], copies = 3): Promise<number> => world.chunk(lease, chunks++, copies, on)

  /** `hosts` has one letter for each storage node, which has one disk. */
  async function start(hosts: string, { hasWitness = true, config = {} as Partial<MetaConfig> } = {}): Promise<void> {
    world = await ControlWorld.make(Array<string>(hosts.length).fill('z'), { repair, ...config }, 7)
    for (const [at, node] of world.nodes.entries()) {
      node.machine = hosts.charAt(at)
      node.machineReport = { name: node.machine, declared: true, boot: node.machine }
      node.versionMax = 7
      node.cut()
      node.attach()
    }
    if (hasWitness) await joinWitness()
    lease = await world.lease()
    await world.advance(2000)
  }

  async function joinWitness(): Promise<void> {
    const [id, names] = ['0'.repeat(12), { zone: '', s3Names: [], storageIds: [], metaId: '' }]
    const keys = { publicKey: Uint8Array.of(1), replacesKey: emptyBytes }
    for (const command of [
      { kind: 'importAuthority', cert: 'ca', sealedKey: emptyBytes, certificateMs: 1e9, adminKeyId: '', s3KeyId: '' },
      { kind: 'createToken', id, secretHash: new Uint8Array(32), role: 'witness', usesMax: 0, ttlMs: 1e6 },
      { kind: 'joinMachine', tokenId: id, name: 'w', host: '10.0.0.9', port: 7400, ...names, ...keys },
    ] as const)
      expect(await world.propose(command)).to.include({ ok: true })
  }

  /** Like a client's commit: the leader's check, and then `apply`. */
  async function isAccepted(on: readonly number[], concern: WriteConcern = 'quorum'): Promise<boolean> {
    const acks = on.map((number) => ({ disk: world.node(number).disk, generation: world.node(number).generation }))
    if (machineRefusal(leader().topology, acks, { copies: 3, concern }) !== undefined) return false
    const chunk = { id: lease + chunks++, length: 1000, root: new Uint8Array(8), acks, copying: [] }
    for (const number of on) world.node(number).chunks.set(chunk.id, 'good')
    const commit = { commitId: hex(chunk.id), lease, chunks: [chunk], copies: 3, concern }
    return (await world.propose({ kind: 'commitChunks', ...commit })).ok
  }

  it('takes quorum puts on two disks of the survivor, and only there', async () => {
    await start('aabbb')
    expect(await isAccepted([3, 4])).to.equal(false)
    for (const node of nodesOn('a')) node.silent = true
    await world.until('b writes alone', () => writer() === 'b', 4000)
    const own = nodesOn('b').map(({ disk }) => disk)
    expect(placed())
      .to.have.length(2)
      .and.satisfy((disks: number[]) => disks.every((disk) => own.includes(disk)))
    expect([await isAccepted([3, 4]), await isAccepted([3]), await isAccepted([1, 2])]).to.eql([true, false, false])
    expect(await isAccepted([3, 4, 5], 'all')).to.equal(false)
    expect((await world.control.status()).codes?.map(({ code }) => code)).to.not.include('PUTS_REFUSED')
  })

  it('takes them on its only disk, until the other server is back', async () => {
    await start('aab')
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    expect(await isAccepted([3])).to.equal(true)
    revive('a')
    await world.until('it ends', () => writer() === undefined)
    expect([await isAccepted([3]), await isAccepted([1, 3])]).to.eql([false, true])
  })

  for (const [what, spoil] of [
    ['has failed', (node: FakeNode) => void (node.state = 'failed')],
    ['is full', (node: FakeNode) => void (node.freeForNewBytes = 0)],
    ['is down', (node: FakeNode) => node.kill()],
  ] as const) {
    it(`takes them on one disk if the other ${what}`, async () => {
      await start('aabb')
      spoil(world.node(4))
      await world.advance(3000)
      kill('a')
      await world.until('b writes alone', () => writer() === 'b')
      expect(await isAccepted([3])).to.equal(true)
    })
  }

  it('forgets the period of a server that was removed', async () => {
    await start('aabb')
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    kill('b')
    revive('a')
    await world.until('a writes alone', () => writer() === 'a')
    for (const { id } of nodesOn('b')) await world.propose({ kind: 'remove', node: id, disk: 0 })
    await world.until('only its own period is left', () => leader().topology.pair.periods.length === 1, 5000)
    expect(writer()).to.equal('a')
  })

  it("counts a witness on a server's kernel as that server", async () => {
    await start('aabb')
    const survivesWith = async (boot: string) => {
      const state = { reachable: true, match: 0, versionMax: 7, lowSpace: false }
      world.peers = ['a', 'b', 'w'].map((name) => ({
        id: name,
        addresses: [`${name}:1`],
        role: name === 'w' ? 'witness' : 'follower',
        machine: { name, declared: true, boot: name === 'w' ? boot : name },
        ...state,
      }))
      const raft = { status: () => ({ id: 'a', peers: world.peers }), wallMsOf: () => 1 } as unknown as RaftReplicator
      const clocks = new Set(readClocks(world.clock, raft, undefined).map(({ machine }) => machine))
      return [(await world.control.status()).tolerance?.metadata?.machines, clocks.size]
    }
    expect([await survivesWith('w'), await survivesWith('b')]).to.eql([
      [1, 3],
      [0, 2],
    ])
  })

  it('calls a witness in maintenance planned, and not down', async () => {
    await start('aabb')
    const state = { match: 0, versionMax: 7, lowSpace: false, role: 'follower' } as const
    world.peers = ['a', 'b', 'w'].map((name) => {
      const machine = { name, declared: true, boot: name }
      return { id: name, addresses: [`${name}:1`], reachable: name !== 'w', machine, ...state }
    })
    const down = (): string[] =>
      leader()
        .processes.down()
        .map(({ name }) => name)
    await world.until('it is down', () => down().includes('w'))
    const untilMs = world.clock.wallMs() + 60_000
    await world.propose({ kind: 'maintainWitness', publicKey: Uint8Array.of(1), untilMs })
    expect([down(), leader().processes.maintainedWitnesses]).to.eql([[], ['w']])
  })

  it('begins when the only disk of a running server fails, and not when it is full', async () => {
    await start('abb')
    world.node(1).freeForNewBytes = 0
    await world.advance(5000)
    expect(writer()).to.equal(undefined)
    world.node(1).state = 'failed'
    await world.until('b writes alone', () => writer() === 'b', 5000)
  })

  for (const [what, hosts, hasWitness] of [
    ['without a witness', 'aabb', false],
    ['with a third machine', 'abc', true],
  ] as const) {
    it(`does not begin ${what}`, async () => {
      await start(hosts, { hasWitness })
      for (const node of world.nodes) if (node.machine !== 'b') node.kill()
      await world.advance(12_000)
      expect(writer()).to.equal(undefined)
    })
  }

  it('counts the silence of a server from the loss of the last leader', async () => {
    await start('aabb')
    for (const node of nodesOn('a')) node.silent = true
    world.resign()
    const lastHeardMs = world.clock.monotonicMs()
    await world.advance(1500)
    world.back({ leader: 'ma', lastHeardMs, detectedMs: lastHeardMs + 500 })
    await world.settle()
    for (const node of nodesOn('b')) node.attach()
    await world.advance(1200)
    expect(writer()).to.equal(undefined)
    await world.advance(500)
    expect(writer()).to.equal('b')
  })

  it('says since when and how much, and calls no machine spare until only the new chunks are copied', async () => {
    await start('aabb')
    await store([1, 2, 3])
    await store([1, 3, 4])
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    const fresh = [await store([3, 4]), await store([3, 4], 2)]
    await world.advance(20_000)
    expect((await finding())?.summary).to.match(
      /^machine b writes alone since [\d-]+ [\d:]+ UTC; 2(\.0)? KiB exist only there/,
    )
    expect(world.copied).to.eql([])
    for (const node of nodesOn('a')) node.copyAnswerMs = 3000
    revive('a')
    await world.until('it ends', () => writer() === undefined)
    expect((await finding())?.summary)
      .to.include('wrote alone')
      .and.include('keep b running')
    await world.until('the finding ends', async () => {
      if (world.copied.length < fresh.length) expect(await canLose()).to.equal(0)
      return (await finding()) === undefined
    })
    expect(world.copied).to.have.members(fresh)
    await world.until('a machine may fail', async () => (await canLose()) === 1)
  })

  it('neither ends nor waits for a replica that a client has begun on the other server', async () => {
    await start('aabb')
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    await store([3, 4])
    for (const node of nodesOn('a')) node.copyAnswerMs = 3000
    revive('a')
    await world.until('it ends', () => writer() === undefined)
    const chunk = await world.chunk(lease, chunks++, 3, [3, 4], [1])
    // Repair waits 10 s for the client of any other chunk.
    await world.until('the finding ends', async () => (await finding()) === undefined, 8000)
    expect(nodesOn('a').some((node) => node.chunks.has(chunk))).to.equal(true)
  })

  it('repairs a corrupt replica at once, and the rest after the wait on disks below 80 %', async () => {
    await start('aabbb')
    const [lone, damaged] = [await store([1, 2, 3]), await store([1, 3, 4])]
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    world.node(4).chunks.set(damaged, 'bad')
    await world.control.reportReplica({ chunk: damaged, disk: world.node(4).disk, code: 'CORRUPT' })
    await world.until('its repair', () => world.copied.includes(damaged), 10_000)
    expect(world.copied).to.not.include(lone)
    const fill = (node: number, percent: number): void =>
      void Object.assign(world.node(node), { liveBytes: percent * 2 ** 30, freeForNewBytes: (100 - percent) * 2 ** 30 })
    for (const node of [4, 5]) fill(node, 85)
    await world.advance(15 * waitDegradedMs)
    expect(world.copied).to.not.include(lone)
    fill(4, 50)
    await world.until('the copy', () => world.copied.includes(lone), 15 * waitDegradedMs)
    await world.advance(3000)
    expect(await world.copiesOf(lone)).to.eql(['s3', 's4'])
  })

  it('lets either server stop, but not the one that has the only replicas', async () => {
    await start('aabb')
    await store([1, 2, 3])
    const impactOf = async (machine: string) => {
      const nodes = [...leader().topology.nodes.values()].filter((node) => node.machine === machine)
      const { lost, belowFloor, lessSpread, putsRefused } = await leader().nodeAdmin.impact(nodes, 'maintenance')
      return { lost, belowFloor, lessSpread, putsRefused }
    }
    const harmless = { lost: 0, belowFloor: 0, lessSpread: 0, putsRefused: '' }
    expect([await impactOf('a'), await impactOf('b')]).to.eql([harmless, harmless])
    for (const { id } of nodesOn('a')) await leader().nodeAdmin.setMode(id, 'maintenance', 3_600_000)
    await world.until('b writes alone', () => writer() === 'b', 1000)
    const fresh = await store([3, 4])
    await world.advance(15 * waitDegradedMs)
    for (const node of nodesOn('a')) node.copyAnswerMs = 3000
    for (const { id } of nodesOn('a')) await leader().nodeAdmin.setMode(id, 'activate')
    await world.until('it ends', () => writer() === undefined)
    expect(await impactOf('b')).to.include({ lost: 1 })
    await world.until('the finding ends', async () => (await finding()) === undefined, 10_000)
    expect([world.copied, await impactOf('b')]).to.eql([[fresh], harmless])
  })

  it('does not say that a server writes alone while its own disks are away too', async () => {
    await start('aabb')
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    await store([3, 4])
    kill('b')
    await world.advance(12_000)
    expect((await finding())?.summary).to.match(/^machine b wrote alone from .*start b, because/)
  })

  /** b has written a chunk to nodes 3 and 4, and a has returned. Repair is slow. */
  async function whileCopying(hosts: string): Promise<void> {
    await start(hosts)
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    await store([3, 4])
    await world.advance(1000)
    for (const node of nodesOn('a')) node.copyAnswerMs = 600_000
  }

  it('keeps the period while the disks with its chunks are down, and another disk of that server works', async () => {
    await whileCopying('aabbb')
    for (const number of [3, 4]) world.node(number).kill()
    await world.advance(12_000)
    for (const node of nodesOn('a')) node.copyAnswerMs = 0
    revive('a')
    await world.advance(20_000)
    expect((await finding())?.summary).to.match(/^machine b wrote alone .* 1000 B exist only there/)
    for (const number of [3, 4]) world.node(number).restart()
    await world.until('the finding ends', async () => (await finding()) === undefined)
    expect(world.copied).to.have.length(1)
  })

  it('keeps the period while the server that has its chunks drains', async () => {
    await whileCopying('aabb')
    for (const { id } of nodesOn('b')) await leader().nodeAdmin.setMode(id, 'drain')
    await world.advance(5000)
    expect((await finding())?.summary).to.match(/^machine b wrote alone .* 1000 B exist only there/)
  })

  it('keeps the period of each server when they fail in turn, also across an election', async () => {
    await start('aabb')
    kill('a')
    await world.until('b writes alone', () => writer() === 'b')
    await store([3, 4])
    kill('b')
    revive('a')
    await world.until('a writes alone', () => writer() === 'a')
    world.resign()
    world.back()
    await world.settle()
    for (const node of nodesOn('a')) node.attach()
    await world.advance(12_000)
    const found = (await world.control.status()).codes?.filter(({ code }) => code === 'WRITING_ALONE')
    expect(found?.map(({ summary }) => summary).join()).to.match(/b wrote alone.*start b, because.*a writes alone/)
    revive('b')
    await world.until('both findings end', async () => (await finding()) === undefined)
  })
})
