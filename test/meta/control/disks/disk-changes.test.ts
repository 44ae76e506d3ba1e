/** What the leader does with drained, replaced and dead disks (disk change rules 1, 2 and 5). */

import { expect } from 'chai'
import type { MachineRecord } from '../../../../src/core/meta/machines/schema.ts'
import { directDisk } from '../../../../src/meta/control/disks/disk-actions.ts'
import { awaitedDisks } from '../../../../src/meta/rpc/admin/cluster-calls.ts'
import type { DiskAction, DiskChange } from '../../../../src/model/disks/changes.ts'
import { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: disk changes', () => {
  let world: ControlWorld
  let changes: DiskChange[]

  afterEach(() => world.stopWithoutErrors())

  /** Node s1 runs under a server, which only records what it is asked to do. */
  async function make(nodes: number, version = 5): Promise<void> {
    world = await ControlWorld.make([], {}, version)
    world.nodes = ['a', 'b', 'c', 'd'].slice(0, nodes).map((zone, at) => new FakeNode(world, at + 1, zone))
    for (const node of world.nodes) {
      node.versionMax = version
      node.attach()
    }
    changes = []
    const ask = async (_machine: string, _action: string, change: DiskChange): Promise<object> => {
      if (change.checkOnly !== true) changes.push(change)
      const diskId = world.control.leader().topology.disks.get(1)?.record.id
      const isReopened = change.open?.mayBeEmpty === false && change.open.oldId === undefined
      if (isReopened && change.checkOnly !== true) reopen()
      return { restartsNode: change.checkOnly === true, ...(isReopened && { diskId }) }
    }
    const machines = (): Partial<MachineRecord>[] => [
      { name: 'alpha', role: 'storage', storageIds: ['s1'], publicKey: new Uint8Array(1) },
    ]
    Object.assign(world.machine.points, { machines })
    Object.assign(world.control.leader().context, { machineRequests: () => ({ ask }) })
    world.node(1).drive = { path: '/disks/a', serial: 'OLD' }
    await world.advance(1000)
  }

  function reopen(): void {
    const node = world.node(1)
    node.kill()
    Object.assign(node, { state: 'ok', reason: '' })
    node.restart()
  }

  const losses: number[] = []

  /** Resolves to the refusal, or to `done`. */
  async function direct(action: DiskAction, force = false): Promise<string> {
    let outcome = ''
    const request = {
      action,
      node: 's1',
      disk: 1,
      path: '/disks/a',
      newPath: undefined,
      force,
      sharedFilesystem: false,
    }
    directDisk(world.control.leader(), request).then(
      ({ lostChunks }) => {
        losses.push(lostChunks ?? 0)
        outcome = 'done'
      },
      (error: Error) => (outcome = error.message),
    )
    await world.until('the action has ended', () => outcome !== '')
    return outcome
  }

  async function restartWithNewDisk(path: string): Promise<void> {
    const node = world.node(1)
    node.kill()
    node.swapDisk()
    node.drive = { path, serial: 'NEW' }
    node.restart()
    await world.advance(8000)
  }

  const isKept = async (): Promise<boolean> => (await world.machine.queries.disk(1))?.removed === false
  const chunkOn = async (...nodes: number[]): Promise<number> =>
    world.chunk(await world.lease(), 0, nodes.length, nodes)

  it('gives up the only copy on a dead disk only with force, and a repeat changes nothing', async () => {
    await make(3)
    await chunkOn(1)
    world.node(1).state = 'failed'
    await world.advance(1000)
    for (const action of ['replace', 'remove'] as const)
      expect(await direct(action)).to.include('serial OLD) has the only available copy of 1 chunk')
    expect(changes).to.eql([])
    expect([await direct('remove', true), await direct('remove', true)]).to.eql(['done', 'done'])
    expect(losses.slice(-2)).to.eql([1, 1])
    expect(changes).to.eql([{ node: 's1', drop: '/disks/a' }])
    expect(await isKept()).to.equal(false)
  })

  it('closes a working disk only when its last replicas have moved, even with force', async () => {
    await make(3)
    const only = await chunkOn(1)
    await chunkOn(1, 2, 3)
    expect(await direct('remove')).to.include('no other disk can take')
    await world.propose({ kind: 'pauseRepair', forMs: 6000, all: true })
    expect(await direct('remove', true)).to.equal('done')
    await world.advance(4000)
    expect(changes).to.eql([])
    await world.until('the machine is told to close it', () => changes.length > 0)
    expect(await world.copiesOf(only))
      .to.have.length(1)
      .and.not.include('s1')
  })

  it('does not restart the node of a drained disk while another node is in maintenance', async () => {
    await make(4)
    await world.propose({ kind: 'maintain', node: 's2', untilMs: world.clock.wallMs() + 6000, stopped: false })
    expect(await direct('remove')).to.equal('done')
    await world.advance(4000)
    expect(changes).to.eql([])
    await world.until('the machine is told to close it', () => changes.length > 0)
  })

  it('does not take a disk for dead that its node is still opening', async () => {
    await make(3)
    await chunkOn(1, 2, 3)
    world.node(1).complete = false
    await restartWithNewDisk('/disks/b')
    expect(await direct('remove', true)).to.equal('done')
    await world.advance(5000)
    expect(changes).to.eql([])
    expect(await isKept()).to.equal(true)
  })

  it('ends a drain on request', async () => {
    await make(4)
    await chunkOn(1, 2, 3)
    await world.propose({ kind: 'pauseRepair', forMs: 60_000, all: true })
    await direct('remove')
    expect(world.control.leader().topology.eligible(1)).to.equal(false)
    await direct('activate')
    expect(world.control.leader().topology.eligible(1)).to.equal(true)
  })

  const whileRunning = 'removed or replaced while the node was running'
  for (const [title, holdsRemovedFiles, reason, isRefused] of [
    ['one removed extent', true, `extent 4 was ${whileRunning}`, true],
    ['several removed extents', true, `extent 4 and 1 others were ${whileRunning}`, true],
    ['removed extents, whatever the reason says', true, 'writing: EROFS', true],
    ['extents that were written back', false, 'extent 4 was removed by another program, and written back', false],
    ['one removed extent on an older node', null, `extent 4 was ${whileRunning}`, true],
    ['several removed extents on an older node', null, `extent 4 and 1 others were ${whileRunning}`, true],
    ['written back extents on an older node', null, 'extent 4 was removed by another program, and written back', false],
  ] as const) {
    it(`${isRefused ? 'refuses' : 'agrees'} to restart the node of an only copy, with ${title}`, async () => {
      await make(3)
      await chunkOn(1)
      Object.assign(world.node(1), { state: 'read-only', reason, holdsRemovedFiles })
      await world.advance(1000)
      const outcome = await direct('activate')
      expect(outcome.includes('has the only copy of 1 chunk'), outcome).to.equal(isRefused)
      expect(changes).to.have.length(isRefused ? 0 : 1)
    })
  }

  it('keeps a replaced disk with the only copy, and does not close its successor with it', async () => {
    await make(3)
    await chunkOn(1)
    await restartWithNewDisk('/disks/a')
    expect(await isKept()).to.equal(true)
    expect(await direct('remove', true)).to.equal('done')
    expect(changes).to.eql([])
  })

  for (const [path, awaited] of [
    ['/disks/a', []],
    ['/disks/b', [1]],
  ] as const) {
    it(`while deletes are held, ${awaited.length === 0 ? 'removes a replaced disk' : 'waits for a disk that was left out'}`, async () => {
      await make(3)
      await chunkOn(1, 2, 3)
      world.node(1).kill()
      const evidence = { kind: 'disk', machine: 'b', place: '', timeMs: 0, index: 1, dataDirectory: '' } as const
      await world.propose({ kind: 'noteOtherHistory', history: 'other', evidence })
      await restartWithNewDisk(path)
      expect(awaitedDisks(world.control.leader()).map(({ disk }) => disk)).to.eql(awaited)
    })
  }

  it('stores no name below cluster version 5, but still removes a disk that is no longer needed', async () => {
    await make(3, 4)
    await chunkOn(1, 2, 3)
    expect(await world.machine.queries.disk(1)).not.to.have.property('path')
    await restartWithNewDisk('/disks/b')
    expect(await isKept()).to.equal(false)
  })

  it('keeps placing chunks on a failing drive', async () => {
    await make(3)
    world.node(1).drive = { smart: 'failing', smartReason: 'worn out' }
    await world.advance(1000)
    const { codes } = await world.control.status()
    expect(codes?.find(({ code }) => code === 'DISK_FAILING')?.summary).to.include('serial OLD): worn out')
    expect(world.control.leader().topology.eligible(1)).to.equal(true)
  })
})
