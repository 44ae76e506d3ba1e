/** `holdfast bench` against an in-memory cluster: measurements, clean-up and output. */

import { expect } from 'chai'
import { type Outcome, perCopies, showFigures } from '../../../src/cli/bench/bench.ts'
import { showMeta } from '../../../src/cli/bench/meta.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { createFakeCluster, type FakeCluster } from '../../sdk/fakes/cluster.ts'
import { runOnFake, type Said } from '../../support/command-line.ts'

describe('bench results', () => {
  const rate = { megabytesPerSecond: 100, seconds: 1, operations: 25, perSecond: 25, cpuSeconds: 1 }
  const loop = { ...rate, p50Ms: 1, p99Ms: 2, maxMs: 3, fromMs: 0, untilMs: 1000, inFlight: 1 }
  const floor = (megabytesPerSecond: number) => ({ megabytesPerSecond, cpuSecondsPerGigabyte: 1 })
  const floors = (disk: number) => ({ disk: floor(disk), copies: perCopies(floor(disk), 3), tcp: floor(1000) })

  it('are compared with a baseline: disk writes for a put, a TCP connection for a get', () => {
    const figures = { ...loop, size: 4_000_000 }
    const outcomes: Outcome[] = [
      { ...figures, work: 'put', write: 'all' },
      { ...figures, work: 'get' },
    ]
    const shown = showFigures(outcomes, new Map([[4_000_000, floors(600)]]))
    expect(shown)
      .to.match(/^put .*, write all .* 0\.50$/m)
      .and.to.match(/^get .* 0\.10$/m)
      .and.to.match(/\(put baseline\) +200 +3\.00/)
  })

  it('are compared with the baseline of their own size', () => {
    const outcomes = [4 << 20, 64 << 10].map((size): Outcome => ({ ...loop, size, work: 'put', write: 'all' }))
    const bySize = new Map([
      [4 << 20, floors(600)],
      [64 << 10, floors(300)],
    ])
    expect(showFigures(outcomes, bySize))
      .to.match(/^put 4\.0 MiB.* 0\.50$/m)
      .and.to.match(/^put 64 KiB.* 1\.00$/m)
      .and.to.match(/: 64 KiB, one file per replica \(put baseline\) +100 /)
  })

  it('compare metadata commits with small synced appends, and have no baseline for reads', () => {
    const appends = { perSecond: 50, cpuSeconds: 1, operations: 1000 }
    const shown = showMeta(
      [
        { ...loop, work: 'commit' },
        { ...loop, work: 'stat' },
      ],
      { appends },
    )
    expect(shown)
      .to.match(/^commit .* 25 +1\.00 +2\.00 +40,000 +0\.50$/m)
      .and.to.match(/^stat.* 40,000$/m)
      .and.to.match(/^this machine: .* 50 +1,000$/m)
  })
})

describe('bench', () => {
  let cluster: FakeCluster

  beforeEach(async () => {
    cluster = await createFakeCluster(4)
  })

  async function putOfOthers(key: string): Promise<void> {
    const others = createClient(cluster.env, { meta: ['meta:7400'] })
    await others.put('photos', key, Buffer.from('theirs'))
    await others.close()
  }

  const bench = (...args: string[]): Promise<Said> => runOnFake(cluster, ['bench', ...args])

  it('measures puts and gets, and leaves nothing behind unless it is told to', async () => {
    const quick = ['--time', '100ms', '--size', '1KiB', '--parallel', '4', '--json']
    const kept = await bench('put', ...quick, '--keep', '--no-baselines')
    expect(kept.code, kept.err).to.equal(0)
    const [put] = (JSON.parse(kept.out) as { runs: { operations: number }[] }).runs
    // Operations in flight at the deadline are awaited but not counted.
    expect(cluster.meta.objects.size).to.be.at.least(Math.max(4, put?.operations ?? Number.NaN))
    const got = await bench('get', ...quick, '--chunks', '--no-baselines')
    expect(got.code, got.err).to.equal(0)
    expect([...cluster.meta.buckets]).to.deep.equal(['photos'])
    expect(cluster.meta.objects.size).to.equal(0)
    // An existing bucket stays, and so do its objects under a prefix that looks like a benchmark size.
    await putOfOthers('1024/mine')
    cluster.meta.before = (request) =>
      request.createBucket ? new StoreError('ALREADY_EXISTS', 'there is such a bucket') : undefined
    expect((await bench('put', ...quick, '--no-baselines', '--bucket', 'photos')).code).to.equal(0)
    expect([...cluster.meta.objects.keys()]).to.deep.equal(['photos/1024/mine'])
    expect([...cluster.meta.buckets]).to.deep.equal(['photos'])
  })

  it('measures every combination of the values that it is given, and deletes the objects of each size', async () => {
    const lists = ['--size', '1KiB,2KiB', '--parallel', '4', '--write', 'all,quorum']
    const { code, out, err } = await bench('put', ...lists, '--time', '20ms', '--json', '--no-baselines')
    expect(code, err).to.equal(0)
    const { runs } = JSON.parse(out) as { runs: { size: number; inFlight: number; write: string }[] }
    expect(runs.map(({ size, inFlight, write }) => `${size} ${inFlight} ${write}`)).to.deep.equal([
      '1024 4 all',
      '1024 4 quorum',
      '2048 4 all',
      '2048 4 quorum',
    ])
    expect(cluster.meta.objects.size).to.equal(0)
  })

  it('refuses an unknown write concern, even for gets', async () => {
    const { err } = await bench('get', '--write', 'all,qourum', '--size', '1KiB', '--time', '20ms', '--no-baselines')
    expect(err).to.include('--write "qourum" is unknown')
  })

  it('refuses options that would give misleading results', async () => {
    expect((await bench('get', '--chunks', '--size', '32MiB', '--no-baselines')).err).to.include('single-chunk objects')
    expect((await bench('put', '--time', '2147483647ms', '--no-baselines')).err).to.include('24h at most')
  })

  it('measures metadata in a bucket of its own, and leaves nothing behind', async () => {
    await putOfOthers('mine')
    const callsBefore = cluster.meta.calls.length
    const { code, out, err } = await bench('meta', '--time', '100ms', '--parallel', '4', '--json', '--no-baselines')
    expect(code, err).to.equal(0)
    const { runs } = JSON.parse(out) as { runs: { work: string }[] }
    expect(runs.map(({ work }) => work)).to.deep.equal(['commit', 'stat'])
    // On a busy host, no operation may end within the measured time. Each worker still makes one.
    expect(cluster.meta.calls.slice(callsBefore)).to.include.members(['commit', 'openObject'])
    expect([...cluster.meta.objects.keys()]).to.deep.equal(['photos/mine'])
    expect([...cluster.meta.buckets]).to.deep.equal(['photos'])
  })

  it('skips the baselines with --no-baselines and with its old name --no-floors', async () => {
    for (const flag of ['--no-baselines', '--no-floors']) {
      for (const work of [['put', '--size', '1KiB'], ['meta']]) {
        const { code, out, err } = await bench(...work, '--time', '100ms', '--parallel', '4', '--json', flag)
        expect(code, err).to.equal(0)
        expect(out, flag)
          .to.include('"operations"')
          .and.not.match(/"(floors|ofFloor)"/)
      }
    }
  })
})
