/** A dead machine in the status and in the incidents, on the real controllers and state machine. */

import { expect } from 'chai'
import { showIncident } from '../../../../src/cli/admin/incidents.ts'
import { showStatus } from '../../../../src/cli/admin/status.ts'
import type { PeerStatus, ReplicatorStatus } from '../../../../src/meta/common/types.ts'
import { composeStatus } from '../../../../src/meta/rpc/admin/status.ts'
import { incidentOf } from '../../../../src/sdk/admin/incidents.ts'
import type { ClusterStatus } from '../../../../src/sdk/api/admin-types.ts'
import type { Incident } from '../../../../src/sdk/api/incident-types.ts'
import { statusOf } from '../../../../src/sdk/entries.ts'
import { v1 } from '../../../../src/wire/messages.ts'
import type { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: a dead machine', () => {
  let world: ControlWorld
  /** Machine `a` has the meta node `ma` and the gateway `ga`. */
  let serving: Set<string>

  afterEach(() => world.stopWithoutErrors())

  const reportOf = (name: string) => ({ name, declared: false, boot: name })
  const nodesOn = (machine: string): FakeNode[] => world.nodes.filter((node) => node.machine === machine)

  /** `hosts` and `zones` have one letter for each storage node. */
  async function start(hosts: string, { version = 4, zones = 'z'.repeat(hosts.length) } = {}): Promise<void> {
    world = await ControlWorld.make(zones.split(''), {}, version)
    for (const [at, node] of world.nodes.entries()) {
      node.machine = hosts.charAt(at)
      node.machineReport = reportOf(node.machine)
      node.versionMax = version
      node.copyAnswerMs = 200
      node.cut()
      node.attach()
    }
    serving = new Set(hosts)
    world.peers = [...serving].map((name): PeerStatus => {
      const state = { role: 'follower', reachable: true, match: 0, versionMax: version, lowSpace: false } as const
      return { id: `m${name}`, addresses: [`m${name}:1`], machine: reportOf(name), ...state }
    })
    await run(6000)
  }

  /** Lets time pass while the gateways, in containers with names of their own, send heartbeats. */
  async function run(forMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < forMs; passedMs += 1000) {
      for (const name of serving) {
        const identity = { id: `g${name}`, address: `http://${name}:1`, version: '1', startedMs: 1 }
        const machine = { ...reportOf(name), name: `container-${name}` }
        world.control.leader().gateways.heartbeat({ ...identity, machine }, undefined)
      }
      await world.advance(1000)
    }
  }

  function setMeta(machine: string, change: Partial<PeerStatus>): void {
    world.peers = world.peers.map((peer) => (peer.id === `m${machine}` ? { ...peer, ...change } : peer))
  }

  function kill(machine: string): void {
    for (const node of nodesOn(machine)) node.kill()
    setMeta(machine, { reachable: false })
    serving.delete(machine)
  }

  function revive(machine: string): void {
    for (const node of nodesOn(machine)) node.restart()
    setMeta(machine, { reachable: true, machine: reportOf(machine) })
    serving.add(machine)
  }

  /** The new leader has never heard from the meta nodes that are down. */
  async function elect(lost?: string): Promise<void> {
    await world.settle()
    world.resign()
    world.peers = world.peers.map((peer) => (peer.reachable ? peer : { ...peer, machine: undefined }))
    const lastHeardMs = world.clock.monotonicMs()
    await world.advance(700)
    world.back(lost === undefined ? undefined : { leader: lost, lastHeardMs, detectedMs: lastHeardMs + 500 })
    await world.settle()
    for (const node of world.nodes) if (node.alive && !node.silent && !node.attached) node.attach()
  }

  async function store(count: number, on: readonly number[]): Promise<void> {
    const lease = await world.lease()
    for (let at = 0; at < count; at++) await world.chunk(lease, at, on.length, on)
    await run(1000)
  }

  async function status(): Promise<ClusterStatus> {
    const raft = { id: '', term: 1, applied: 0, peers: world.peers, diverged: [] } as unknown as ReplicatorStatus
    const replicator = { status: () => raft, clusterIncarnation: () => 1 }
    const { machine, control } = world
    const reply = composeStatus({ machine, replicator, control }, await control.status())
    return statusOf(v1.StatusReply.decode(v1.StatusReply.encode(reply).finish()))
  }

  const lines = async (): Promise<string[]> => showStatus(await status()).match(/(?<=^ {2}!. )[A-Z_]+/gm) ?? []
  const nameOf = ({ kind, subject, open }: Incident): string => `${kind} ${subject}${open ? ' open' : ''}`
  const incidents = async (): Promise<string[]> => (await status()).incidents.map(nameOf).sort()

  async function incident(id: number): Promise<Incident> {
    const [one = {}] = (await world.control.incidents(new v1.IncidentsRequest({ id }))).incidents ?? []
    return incidentOf(v1.Incident.decode(v1.Incident.encode(one).finish()))
  }

  const newest = async (): Promise<Incident> => await incident((await status()).incidents[0]?.id ?? 0)

  it('is one line and one incident when it had a follower, until it is back and the data is whole', async () => {
    await start('abc')
    await store(5, [1, 2, 3])
    kill('b')
    await run(20_000)
    const { summary, codes, gateways } = await status()
    expect(summary).to.match(/^degraded: machine b is down; 5 chunks under-replicated$/)
    expect(await lines()).to.deep.equal(['MACHINE_DOWN'])
    expect(codes[0]?.severity).to.equal('critical')
    expect(codes[0]?.summary).to.match(
      /^machine b \(meta mb; storage s2; gateway gb\) is down since [\d-]+ [\d:]+ UTC: no further meta node may fail; .*"holdfast machine remove b"$/,
    )
    const covered = codes.flatMap(({ code, coveredBy }) => (coveredBy === 'MACHINE_DOWN' ? code : []))
    expect(covered).to.have.members(['META_DOWN', 'GATEWAY_DOWN', 'CHUNKS_DEGRADED', 'NODE_DOWN'])
    expect(gateways.map(({ machine }) => machine)).to.deep.equal(['a', 'b', 'c'])
    expect(await incidents()).to.deep.equal(['machine b open'])
    expect(await newest()).to.include({ verifiedMs: null, chunksAtRisk: 5 })
    const samples = world.control.leader().processes.samples()
    expect(samples.flatMap(({ value, labels }) => (value === 1 ? labels?.['id'] : []))).to.deep.equal([
      'mb',
      's2',
      'gb',
    ])

    const backMs = world.clock.wallMs()
    revive('b')
    await run(15_000)
    expect([await lines(), await incidents()]).to.deep.equal([[], ['machine b']])
    const closed = await newest()
    expect(closed.verifiedMs).to.be.at.least(backMs)
    expect(closed.decisions.at(-1)?.text).to.include('the machine is back')
  })

  it('keeps its incident open if it returns without its gateway', async () => {
    await start('abc')
    kill('b')
    await run(20_000)
    revive('b')
    serving.delete('b')
    await run(15_000)
    expect([await lines(), await incidents()]).to.deep.equal([['GATEWAY_DOWN'], ['machine b open']])
    serving.add('b')
    await run(3000)
    expect([await lines(), await incidents()]).to.deep.equal([[], ['machine b']])
  })

  it('includes the leader change and the earliest repairs, and outlasts them and the next leader', async () => {
    await start('aabbccd')
    await store(8, [1, 3, 5])
    const killedMs = world.clock.wallMs()
    kill('a')
    await elect('ma')
    await run(30_000)
    await elect()
    await run(12_000)
    expect([await lines(), await incidents()]).to.deep.equal([['MACHINE_DOWN'], ['machine a open']])
    expect((await status()).meta[0]).to.include({ id: 'ma', machine: 'a' })
    const whole = await newest()
    expect(whole.parts?.map(nameOf)).to.have.members(['meta-leader ma', 'node s1', 'node s2', 'gateway ga'])
    expect(whole).to.include({ lastGoodMs: killedMs, detectedMs: killedMs + 500, outageMs: 700 })
    expect(whole).to.include({ chunksRepaired: 8, chunksVerified: 8, chunksUnverified: 0 })
    const repaired = whole.parts?.find(({ subject }) => subject === 's1')
    expect(whole.decidedMs).to.equal(repaired?.decidedMs).and.be.above(whole.detectedMs)
    expect(whole.verifiedMs).to.be.at.least(repaired?.verifiedMs ?? Infinity)
    expect(showIncident(whole))
      .to.match(/^T4 +not measured/m)
      .and.include('until the machine is back or removed')
    expect(showIncident(await incident(repaired?.id ?? 0))).to.include(`node s1, part of incident ${whole.id}`)
    const { summary } = await world.control.incidents(new v1.IncidentsRequest())
    expect(summary).to.include({ opened: 1, open: 1, outageMs: 700 })
  })

  it('is reported while its storage nodes are only suspected, and their repair is then still ahead', async () => {
    await start('aabbcc')
    await store(3, [1, 3, 5])
    for (const node of nodesOn('a')) node.silent = true
    setMeta('a', { reachable: false })
    serving.delete('a')
    await elect('ma')
    await run(6000)
    expect((await status()).codes.map(({ code }) => code)).to.include('NODE_SUSPECTED')
    expect([await lines(), await incidents()]).to.deep.equal([['MACHINE_DOWN'], ['machine a open']])
    expect(await newest()).to.include({ decidedMs: null, verifiedMs: null })
    await run(15_000)
    expect([await incidents(), (await newest()).parts?.length]).to.deep.equal([['machine a open'], 4])
  })

  it('is one line and one incident each for two of five, and the incident ends with the removal', async () => {
    await start('abcde')
    await store(4, [1, 2, 3])
    kill('a')
    kill('b')
    await elect('ma')
    await run(25_000)
    expect((await status()).summary).to.include('machines a, b are down')
    expect(await lines()).to.deep.equal(['MACHINE_DOWN', 'MACHINE_DOWN'])
    expect(await incidents()).to.deep.equal(['machine a open', 'machine b open'])
    await world.propose({ kind: 'remove', node: 's1', disk: 0 })
    await world.control.leader().gateways.forget('ga')
    await run(3000)
    expect(await incidents()).to.deep.equal(['machine a open', 'machine b open'])
    world.peers = world.peers.slice(1)
    await run(10_000)
    expect([await lines(), await incidents()]).to.deep.equal([['MACHINE_DOWN'], ['machine a', 'machine b open']])
  })

  it('says that repair is on hold after the loss of several', async () => {
    await start('aabbccddee')
    kill('a')
    kill('b')
    await run(10_000)
    expect(await lines()).to.deep.equal(['MACHINE_DOWN', 'MACHINE_DOWN'])
    expect((await status()).codes[0]?.summary).to.include('repair is on hold')
  })

  it('includes the incident of a zone that has no other machine', async () => {
    await start('aabbcc', { zones: 'xxyyzz' })
    await store(4, [1, 3, 5])
    kill('a')
    await run(20_000)
    expect([await lines(), await incidents()]).to.deep.equal([['MACHINE_DOWN'], ['machine a open']])
    const { parts, chunksAtRisk } = await newest()
    expect([parts?.some(({ kind }) => kind === 'zone'), chunksAtRisk]).to.deep.equal([true, 4])
  })

  it('hides neither lost chunks nor another failure, and leaves an earlier incident alone', async () => {
    await start('aabbcc')
    world.node(2).kill()
    await run(40_000)
    await store(1, [1])
    await store(1, [1, 3, 5])
    kill('a')
    world.node(3).kill()
    await run(15_000)
    expect(await lines())
      .to.include.members(['MACHINE_DOWN', 'CHUNKS_LOST', 'NODE_DOWN'])
      .and.not.include('META_DOWN')
    expect(await incidents()).to.deep.equal(['machine a open', 'node s2', 'node s3 open'])
  })

  it('is not reported while its gateway runs, also under a new leader that has not heard it yet', async () => {
    await start('abc')
    await store(1, [2, 3])
    kill('a')
    await elect('ma')
    await run(3000)
    expect(await lines()).to.have.members(['META_DOWN', 'NODE_DOWN'])
    serving.add('a')
    await run(15_000)
    expect(await lines()).to.have.members(['META_DOWN', 'NODE_DOWN'])
    expect(await incidents()).to.deep.equal(['meta-leader ma', 'node s1'])
  })

  it('is not reported during maintenance', async () => {
    await start('abc')
    await world.propose({ kind: 'maintain', node: 's2', untilMs: world.clock.wallMs() + 600_000, stopped: false })
    kill('b')
    await run(20_000)
    expect(await lines()).to.have.members(['META_DOWN', 'GATEWAY_DOWN', 'NODE_MAINTENANCE'])
    expect(await incidents()).to.deep.equal(['gateway gb open'])
  })

  it('is one line before cluster version 4, and stores nothing new', async () => {
    await start('abc', { version: 3 })
    kill('b')
    await run(20_000)
    expect([await lines(), await incidents()]).to.deep.equal([['MACHINE_DOWN'], ['gateway gb open', 'node s2']])
    expect(await world.machine.queries.processMachines()).to.equal(undefined)
  })
})
