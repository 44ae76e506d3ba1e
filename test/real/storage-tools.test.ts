/** `storage inspect` and `storage rebuild-index`: their output, their exit codes, and which files they change. */

import { createHash } from 'node:crypto'
import { expect } from 'chai'
import { cp, mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isStoreError } from '../../src/model/errors.ts'
import { type RebuildFlags, runInspect, runRebuildIndex } from '../../src/main/commands/storage-tools.ts'
import { openDisk } from '../../src/storage/engine/open.ts'
import type { DiskOptions } from '../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import { content, get, put } from '../support/disk/world.ts'
import { runCli } from '../support/processes.ts'
import { realDeps } from '../support/disk/real-engine.ts'
import { extentOf, flip, kept, makeStore, realOptions, spotsOf } from '../support/metadata/corruption.ts'
import { codeOf } from '../support/outcomes.ts'

/** Everything that could have changed in a directory: names, contents, times. */
async function stateOf(directory: string): Promise<string> {
  const hash = createHash('sha256')
  const entries = await readdir(directory, { recursive: true, withFileTypes: true })
  for (const entry of entries.map((one) => join(one.parentPath, one.name)).sort()) {
    const { mtimeMs, size, mode } = await stat(entry)
    hash.update(`${entry} ${mtimeMs} ${size} ${mode} `)
    if ((await stat(entry)).isFile()) hash.update(await readFile(entry))
  }
  return hash.digest('hex')
}

interface Report {
  readonly verdict: string
  readonly start: string
  readonly startReason: string
  readonly advice: string
  readonly chunks: Record<string, number>
  readonly findings: readonly string[]
  readonly extents: readonly { readonly damage: number; readonly header: string }[]
}

type Replayed = Parameters<NonNullable<DiskOptions['onReplayed']>>[0]

describe('storage inspect and rebuild-index', () => {
  let base = ''
  let disk = ''

  before(async () => {
    base = await mkdtemp(join(tmpdir(), 'holdfast-tools-'))
    for (const stop of ['clean', 'crash'] as const) await makeStore(join(base, stop), stop)
    await makeStore(join(base, 'buffered'), 'crash', 65_536)
  })

  beforeEach(async () => {
    disk = join(base, 'disk')
    await rm(disk, { recursive: true, force: true })
    await cp(join(base, 'clean'), disk, { recursive: true })
  })

  after(async () => {
    await rm(base, { recursive: true, force: true })
  })

  /** The report as JSON, and the code of the error that follows it. */
  async function inspect(dir: string, flags: object = {}): Promise<{ report: Report; code: string }> {
    let text = ''
    let code = 'none'
    await runInspect(dir, { json: true, ...flags }, (line) => (text += line)).catch((error: unknown) => {
      if (!isStoreError(error)) throw error
      code = error.code
    })
    return { report: JSON.parse(text === '' ? '{}' : text) as Report, code }
  }

  it('reports an intact disk as sound after a shutdown and after a crash, and changes nothing', async () => {
    for (const [name, start] of [
      ['clean', 'nothing to do'],
      ['crash', 'replay'],
      ['buffered', 'replay'],
    ] as const) {
      const directory = join(base, name)
      const before = await stateOf(directory)
      const { report, code } = await inspect(directory)
      expect([code, report.verdict, report.start, report.findings]).to.deep.equal(['none', 'sound', start, []])
      expect(report.chunks).to.include({ verified: 7, corrupt: 0, inIndexNotInLog: 0 })
      expect(await stateOf(directory)).to.equal(before)
    }
  })

  it('reports a damaged payload, record, header or index, and changes nothing', async () => {
    const spots = await spotsOf(disk)
    const log = 'extent-0000000001.log'
    const payload = spots.find((spot) => spot.kind === 'payload' && spot.file === log)
    const table = spots.find((spot) => spot.file.endsWith('.ldb'))
    const cases: readonly [string, number, RegExp][] = [
      [log, (payload?.offset ?? 0) + 50, /^chunk 0000000000000003: block 0 does not match its checksum$/],
      [log, 4096 + 100, /^extent 1: /],
      [table?.file ?? '', 30, /^index: .*does not match its checksum$/],
      ['index/CURRENT', 2, /^index: CURRENT names no file that is there$/],
    ]
    for (const [file, offset, finding] of cases) {
      await flip(join(disk, file), offset, 0x10)
      const before = await stateOf(disk)
      const { report, code } = await inspect(disk)
      expect([code, report.verdict], file).to.deep.equal(['CORRUPT', 'damaged'])
      expect(report.findings.join('\n'), file).to.match(new RegExp(finding.source, 'm'))
      expect(await stateOf(disk)).to.equal(before)
      await flip(join(disk, file), offset, 0x10)
    }
    await flip(join(disk, log), 20, 1)
    expect((await inspect(disk)).report).to.deep.include({ verdict: 'sound' })
    expect((await inspect(disk)).report.extents[0]?.header).to.equal('one copy')
  })

  interface Started {
    readonly report: Report
    readonly code: string
    readonly engine: DiskEngine
    readonly replayed: Replayed | undefined
  }

  /**
   * Inspects the disk, checks that this changed nothing, and opens it. `judge` compares the prediction with the start.
   */
  async function inspectAndStart(judge: (started: Started) => Promise<void> | void): Promise<void> {
    const before = await stateOf(disk)
    const { report, code } = await inspect(disk)
    expect(await stateOf(disk)).to.equal(before)
    let replayed: Replayed | undefined
    const onReplayed = (result: Replayed): void => void (replayed = result)
    const engine = await openDisk(await realDeps(disk), { ...realOptions(disk), onReplayed })
    try {
      await judge({ report, code, engine, replayed })
    } finally {
      await engine.close()
    }
  }

  it('predicts an index rebuild if the marker file exists, whatever it contains', async () => {
    for (const mark of ['', 'wanted for a test\n']) {
      await writeFile(join(disk, 'index-rebuild'), mark)
      await inspectAndStart(({ report, code, engine }) => {
        expect([code, report.start, report.advice], mark).to.deep.equal(['none', 'rebuild', 'start its node'])
        expect(report.startReason).to.equal(mark === '' ? 'the file index-rebuild asks for it' : 'for a test')
        expect(engine.rebuilt).to.equal(true)
      })
    }
  })

  /** Runs `work` on the disk, then restores the earlier index. */
  async function ageIndex(work: (engine: DiskEngine) => Promise<unknown>): Promise<void> {
    const engine = await openDisk(await realDeps(disk), realOptions(disk))
    await work(engine)
    await engine.close()
    await rm(join(disk, 'index'), { recursive: true })
    await cp(join(base, 'clean', 'index'), join(disk, 'index'), { recursive: true })
  }

  it('predicts a log replay for an outdated copy of the index', async () => {
    await ageIndex(async (engine) => {
      await put(engine, 20, content(20, 20_000))
      await engine.delete([3])
    })
    // The space of a deleted chunk may have been reclaimed.
    const deleted = await extentOf(disk, content(3, 17_000))
    await flip(deleted.path, deleted.offset, 1)
    await inspectAndStart(async ({ report, code, engine, replayed }) => {
      expect([code, report.verdict, report.findings]).to.deep.equal(['none', 'sound', []])
      expect([report.start, report.advice]).to.deep.equal(['replay', 'start its node'])
      expect(report.startReason).to.match(/the index is an older copy/)
      expect(report.chunks['toReplay']).to.equal(replayed?.groups).and.to.be.greaterThan(1)
      expect(await engine.missing([3, 4, 20])).to.deep.equal([3])
    })
  })

  it('verifies chunks that are newer than an outdated index, and reports gaps in the log', async () => {
    await ageIndex(async (engine) => {
      for (let id = 20; id < 40; id++) await put(engine, id, content(id, 30_000))
    })
    const [gone, bad] = [await extentOf(disk, content(22, 30_000)), await extentOf(disk, content(34, 30_000))]
    await rm(gone.path)
    await flip(bad.path, bad.offset, 1)
    await inspectAndStart(async ({ report, code, engine, replayed }) => {
      const [gap] = replayed?.damage ?? []
      expect([code, report.start]).to.deep.equal(['CORRUPT', 'replay'])
      expect(report.findings).to.deep.equal([
        `the log from ${gap?.from.extent}:${gap?.from.offset} to ${gap?.to.extent}:${gap?.to.offset} is missing: it was lost, or recycled after the index was copied`,
        'chunk 0000000000000022: block 0 does not match its checksum',
      ])
      expect(await codeOf(get(engine, 34))).to.equal('CORRUPT')
    })
  })

  it('predicts an index rebuild when an extent returns that the last rebuild lacked', async () => {
    const { path } = await extentOf(disk, content(4, 20_000))
    await rename(path, join(base, 'lost+found'))
    await rm(join(disk, 'index'), { recursive: true })
    const engine = await openDisk(await realDeps(disk), realOptions(disk))
    expect(await engine.missing([4])).to.deep.equal([4])
    // Rolls the log past the following extent.
    for (let id = 20; id < 28; id++) await put(engine, id, content(id, 30_000))
    await engine.close()
    await rename(join(base, 'lost+found'), path)
    await inspectAndStart(async ({ report, code, engine }) => {
      expect([code, report.start, report.advice]).to.deep.equal(['none', 'rebuild', 'start its node'])
      expect(report.startReason).to.match(/^extent \d+ was missing when the index was made, and is back$/)
      expect(engine.rebuilt).to.equal(true)
      expect(await get(engine, 4)).to.deep.equal(content(4, 20_000))
    })
  })

  it('reports that a disk without an identity file cannot be opened, and what to do', async () => {
    for (const name of ['identity', 'identity.copy']) await rm(join(disk, name))
    const { report, code } = await inspect(disk)
    expect([code, report.verdict, report.start]).to.deep.equal(['CORRUPT', 'damaged', 'refused'])
    expect(report.chunks).to.include({ verified: 7, corrupt: 0 })
    expect(report.advice).to.match(/^keep its files, and run "holdfast storage rebuild-identity /)
    expect(await codeOf(openDisk(await realDeps(disk), realOptions(disk)))).to.equal('CORRUPT')
    expect(await codeOf(runRebuildIndex(disk, {}, () => undefined))).to.equal('CORRUPT')
    const { code: exit, stdout, stderr } = await runCli(['storage', 'inspect', disk])
    expect(exit).to.equal(6)
    expect(stdout).to.match(/^next start +does not open the disk: it has extents and no identity file$/m)
    expect(stderr).to.match(/^holdfast: disk .* is damaged \(1 finding\); keep its files/)
    const advised = /"holdfast (.*)"/.exec(stderr)![1]!
    expect((await runCli(advised.split(' '))).code).to.equal(2)
    const filled = advised.replace('CLUSTER_ID', 'a'.repeat(32)).replace(/NODE$/, 's1').split(' ')
    expect([(await runCli(filled)).code, (await runCli(filled)).code]).to.deep.equal([0, 4])
    const engine = await openDisk(await realDeps(disk), realOptions(disk))
    expect(await get(engine, 4)).to.deep.equal(content(4, 20_000))
    await engine.close()
  })

  it('shows one chunk', async () => {
    expect((await inspect(disk, { chunk: '3' })).report).to.include({ state: 'held', length: 17_000 })
    expect((await inspect(disk, { chunk: '6' })).report).to.include({ state: 'quarantined' })
    expect((await inspect(disk, { chunk: '77' })).code).to.equal('NOT_FOUND')
    expect((await inspect(disk, { chunk: 'x' })).code).to.equal('USAGE')
  })

  it('rebuilds a missing index; the disk then sends a full report', async () => {
    await rm(join(disk, 'index'), { recursive: true })
    expect((await inspect(disk)).code).to.equal('CORRUPT')
    const printed: string[] = []
    await runRebuildIndex(disk, {}, (line) => printed.push(line))
    expect(printed[0]).to.match(/^rebuilt the index of disk .*: 7 chunks from \d+ groups of the log/)
    const { report, code } = await inspect(disk)
    expect([code, report.verdict, report.chunks['verified']]).to.deep.equal(['none', 'sound', 7])
    const engine = await openDisk(await realDeps(disk), realOptions(disk))
    expect(engine.rebuilt).to.equal(true)
    await engine.close()
  })

  it('checks the payloads in the log when there is no index', async () => {
    await rm(join(disk, 'index'), { recursive: true })
    expect((await inspect(disk)).report.chunks).to.include({ verified: 7, corrupt: 0, inLogNotInIndex: 7 })
    const log = 'extent-0000000001.log'
    const payload = (await spotsOf(disk)).find((spot) => spot.kind === 'payload' && spot.file === log)
    await flip(join(disk, log), (payload?.offset ?? 0) + 50, 1)
    const { report } = await inspect(disk)
    expect(report.chunks).to.include({ verified: 6, corrupt: 1 })
    expect(report.findings.join()).to.match(/chunk 0000000000000003: block 0 does not match its checksum/)
  })

  /** The output of a rebuild, and its error code. */
  async function rebuild(flags: RebuildFlags = {}): Promise<{ text: string; code: string }> {
    const printed: string[] = []
    const code = await codeOf(runRebuildIndex(disk, flags, (line) => printed.push(line)))
    return { text: printed.join('\n'), code }
  }

  it('reports what a rebuild lost: the first group of the log, or the whole log', async () => {
    const log = join(disk, 'extent-0000000001.log')
    for (const at of [40, 41]) await flip(log, 4096 + at, 1)
    let { text, code } = await rebuild()
    expect(code, 'the old index knew what was there').to.equal('none')
    expect(text).to.match(/^note: the log from 1:4096 to 1:\d+ is damaged/m)
    await rm(disk, { recursive: true, force: true })
    await cp(join(base, 'clean'), disk, { recursive: true })
    for (const at of [40, 41]) await flip(log, 4096 + at, 1)
    await rm(join(disk, 'index'), { recursive: true })
    ;({ text, code } = await rebuild())
    expect(code).to.equal('CORRUPT')
    expect(text).to.match(/^damage: the log from 1:4096 to 1:\d+$/m)
    await rm(disk, { recursive: true, force: true })
    await cp(join(base, 'clean'), disk, { recursive: true })
    for (const name of await readdir(disk)) if (name.startsWith('extent-')) await rm(join(disk, name))
    ;({ text, code } = await rebuild())
    expect(code).to.equal('CORRUPT')
    expect(text).to.match(/^damage: 3 chunks that the old index had are not in the log: no extent was left$/m)
  })

  it('keeps small chunks that only the index has', async () => {
    for (const name of await readdir(disk)) if (name.startsWith('extent-')) await rm(join(disk, name))
    await rebuild()
    const engine = await openDisk(await realDeps(disk), realOptions(disk))
    for (const id of [1, 2, 7, 8]) expect((await get(engine, id)).length).to.equal(kept.get(id))
    await engine.close()
  })

  it('takes one directory and nothing else', async () => {
    for (const command of ['inspect', 'rebuild-index']) {
      const { code, stderr } = await runCli(['storage', command, disk, 'more'])
      expect(code, stderr).to.equal(2)
    }
  })

  it('rejects a disk that is in use, and a path that is not a disk, each in one sentence', async () => {
    const engine = await openDisk(await realDeps(disk), realOptions(disk))
    try {
      for (const command of ['inspect', 'rebuild-index']) {
        const { code, stderr } = await runCli(['storage', command, disk])
        expect(code, stderr).to.equal(1)
        expect(stderr).to.match(/^holdfast: disk .* is in use by another process: stop .*$/m)
        expect(stderr.trim().split('\n')).to.have.length(1)
      }
    } finally {
      await engine.close()
    }
    for (const other of [base, process.execPath]) {
      const none = await runCli(['storage', 'inspect', other])
      expect(none.code, none.stderr).to.equal(3)
      expect(none.stderr).to.match(/is not a storage node disk: give the directory of one disk/)
    }
  })
})
