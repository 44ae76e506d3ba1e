/** The leader's view of the scrub: node reports, the state of findings, and commands to nodes. */

import { expect } from 'chai'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { ControlWorld } from '../world.ts'
import { codeOf } from '../../../support/outcomes.ts'

describe('controllers: the scrub', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  it('aggregates the reports of nodes that are up, also after a leader change', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const report = { state: 'running', pass: 3, totalBytes: 1000, bytesPerSecond: 10, direct: true }
    world.node(1).scrub = { ...report, scannedBytes: 100, debtSeconds: 50, notes: ['extent 4: damaged'] }
    world.node(2).scrub = { ...report, scannedBytes: 200, debtSeconds: 70 }
    await world.advance(1000)
    const status = await world.control.scrubStatus()
    expect(status).to.deep.include({ scannedBytes: 300, totalBytes: 2000, bytesPerSecond: 20, debtSeconds: 70 })
    expect(status.disks?.map(({ node, report: told }) => [node, told?.pass, told?.notes])).to.deep.equal([
      ['s1', 3, ['extent 4: damaged']],
      ['s2', 3, []],
    ])
    expect((await world.control.status()).scrub).to.deep.include({ totalBytes: 2000, found: 0, open: 0 })
    world.node(2).kill()
    await world.until('left out', async () => (await world.control.scrubStatus()).totalBytes === 1000, 2000)
    world.resign()
    world.back()
    for (const n of [1, 3]) world.node(n).attach()
    await world.until('told again', async () => (await world.control.scrubStatus()).totalBytes === 1000, 5000)
  })

  it('lists a finding until its chunk is repaired, and then the source of the repair', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    world.node(2).chunks.set(chunk, 'bad')
    world.node(2).copyCode = 'OVERLOADED'
    world.node(2).corrupt = [{ chunk, disk: world.node(2).disk, finding: 'block 7 differs' }]
    const findings = async () => (await world.control.scrubStatus()).findings ?? []
    await world.until('found', async () => (await findings()).length === 1, 2000)
    const [open] = await findings()
    expect(open?.finding).to.deep.include({ chunk, node: 's2', finding: 'block 7 differs' })
    expect([open?.state, open?.source]).to.deep.equal(['quarantined', ''])
    expect(await world.control.scrubStatus()).to.include({ found: 1, open: 1 })
    world.node(2).copyCode = ''
    await world.until('repaired', async () => (await findings())[0]?.state === 'repaired', 30_000)
    const source = (await findings())[0]?.source
    expect(source).to.be.oneOf(['s1', 's3'])
    expect(await world.control.scrubStatus()).to.include({ found: 1, open: 0 })
    // A later repair of the same chunk is reported separately.
    const other = source === 's1' ? 1 : 3
    await world.advance(1000)
    world.node(other).chunks.set(chunk, 'bad')
    world.node(other).corrupt = [{ chunk, disk: world.node(other).disk, finding: 'block 1 differs' }]
    await world.until(
      'both repaired',
      async () => {
        const now = await findings()
        return now.length === 2 && now.every(({ state }) => state === 'repaired')
      },
      30_000,
    )
    expect((await findings()).find(({ finding }) => finding?.node === 's2')?.source).to.equal(source)
  })

  it('reports a finding on a removed node as repaired and still names the node, also after a leader change', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {}, 2)
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    world.node(2).chunks.set(chunk, 'quarantined')
    world.node(2).corrupt = [{ chunk, disk: world.node(2).disk, finding: 'block 7 differs' }]
    await world.until('found', async () => (await world.control.scrubStatus()).found === 1)
    world.node(2).kill()
    await world.until('down', async () => (await world.machine.queries.disk(2))?.live === false)
    await world.control.directNode({ node: 's2', action: 'remove', forMs: 0, disk: 0, force: true })
    await world.propose({ kind: 'resumeRepair' })
    await world.until('forgotten', async () => (await world.machine.queries.disk(2)) === undefined)
    await world.until('whole', async () => (await world.copiesOf(chunk)).join() === 's1,s3,s4')
    const told = async (): Promise<unknown> => {
      const [one] = (await world.control.scrubStatus()).findings ?? []
      return [one?.state, one?.finding?.node, (await world.control.status()).corruptions[0]?.node]
    }
    expect(await told()).to.deep.equal(['repaired', 's2', 's2'])
    world.resign()
    world.back()
    for (const n of [1, 3, 4]) world.node(n).attach()
    await world.advance(1000)
    expect(await told()).to.deep.equal(['repaired', 's2', 's2'])
  })

  it('names the source that was used rather than a rejected one, and none if the target does not report it', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    // Sources rotate by chunk id. For one of the two chunks the first source is s2, whose replica is silently corrupt.
    const chunks = [await world.chunk(lease, 0, 3, [1, 2, 3]), await world.chunk(lease, 1, 3, [1, 2, 3])]
    for (const chunk of chunks) for (const n of [1, 2]) world.node(n).chunks.set(chunk, 'bad')
    const find = (n: number, ids: readonly number[]): void => {
      const node = world.node(n)
      node.corrupt = ids.map((chunk) => ({ chunk, disk: node.disk, finding: 'block 7 differs' }))
    }
    const repaired = async (count: number): Promise<string[]> => {
      let findings: holdfast.v1.ScrubFinding.$Properties[] = []
      const isDone = async (): Promise<boolean> => {
        findings = (await world.control.scrubStatus()).findings ?? []
        return findings.length === count && findings.every(({ state }) => state === 'repaired')
      }
      await world.until(`${count} repaired`, isDone, 30_000)
      return findings.map(({ finding, source }) => `${finding?.node} from ${source}`).sort()
    }
    find(1, chunks)
    const sources = await repaired(3)
    expect(sources.slice(0, 2)).to.deep.equal(['s1 from s3', 's1 from s3'])
    expect(sources[2]).to.be.oneOf(['s2 from s1', 's2 from s3'])
    world.node(3).reportsSource = false
    world.node(3).chunks.set(chunks[0] ?? 0, 'bad')
    find(3, chunks.slice(0, 1))
    expect(await repaired(4)).to.deep.equal([...sources, 's3 from '])
  })

  it('does not report a quarantined replica as repaired, whoever requests it before the node reports', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    for (const node of world.nodes) node.chunks.set(chunk, 'quarantined')
    const [early, late] = [world.node(1), world.node(2)]
    const finding = 'block 7 differs'
    // A reader was told that the replica is missing.
    for (const { disk } of [early, late]) await world.control.reportReplica({ chunk, disk, code: 'NOT_FOUND' })
    late.checkAnswerMs = 1000
    late.corrupt = [{ chunk, disk: late.disk, finding }]
    await world.advance(3000)
    early.corrupt = [{ chunk, disk: early.disk, finding }]
    await world.advance(3000)
    // The third was found when repair tried to copy from it.
    const { found, open, findings } = await world.control.scrubStatus()
    const told = findings?.map(({ finding: one, state }) => `${one?.node} ${state}`).sort()
    expect(told).to.deep.equal(['s1 quarantined', 's2 quarantined', 's3 quarantined'])
    expect([found, open]).to.deep.equal([3, 3])
    const { replicas } = (await world.machine.queries.chunk(chunk)) ?? { replicas: [] }
    expect(replicas.map(({ state }) => state)).to.deep.equal(['corrupt', 'corrupt', 'corrupt'])
  })

  it('closes the finding and the incident once the node is removed and the chunk is fully replicated', async () => {
    const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 4, stormMs: 0 }
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: false })
    const bad = world.node(1)
    bad.chunks.set(chunk, 'bad')
    bad.corrupt = [{ chunk, disk: bad.disk, finding: 'block 7 differs' }]
    const open = async (): Promise<number | undefined> => (await world.control.status()).scrub?.open
    await world.until('found', async () => (await open()) === 1)
    bad.kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    expect(await open()).to.equal(1)
    const removal = { node: 's1', action: 'remove', disk: 0, forMs: 0, force: false } as const
    expect((await world.control.directNode(removal)).done).to.equal(true)
    await world.propose({ kind: 'resumeRepair' })
    await world.until('healthy', async () => (await world.control.status()).verdict === 'healthy')
    expect((await world.control.status()).corruptions.map(({ repaired }) => repaired)).to.deep.equal([true])
    expect(await world.control.scrubStatus()).to.include({ found: 1, open: 0 })
    await world.until('closed', async () => (await world.machine.queries.incidents())?.open.length === 0)
    const incidents = await world.machine.queries.incidentsFrom(0, 10)
    expect(incidents.map(({ record }) => record.kind)).to.deep.equal(['corruption', 'node'])
  })

  it('sends an action to all nodes or to one, and reports those that refuse it', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    for (const n of [1, 2]) world.node(n).scrub = { state: 'off' }
    const all = await world.control.directScrub('start', '')
    expect(all.disks).to.equal(2)
    expect(all.refused).to.have.length(1)
    expect(all.refused?.[0]).to.match(/^s3, disk 3: .*INCOMPATIBLE_VERSION/)
    expect(await world.control.directScrub('pause', 's2')).to.deep.equal({ disks: 1, refused: [] })
    expect(world.node(1).orders).to.include('scrub start').and.not.include('scrub pause')
    expect(world.node(2).orders).to.include('scrub pause')
    expect(await codeOf(world.control.directScrub('start', 's9'))).to.equal('NOT_FOUND')
  })
})
