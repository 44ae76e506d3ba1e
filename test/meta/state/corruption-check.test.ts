/** Corruption of the state in real LevelDB files: the node refuses to start or to continue. */

import { expect } from 'chai'
import { cp, mkdtemp, readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createFiles } from '../../../src/drivers/fs/files.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import { createMachine, type MetaMachine } from '../../../src/meta/state/machine.ts'
import type { KvFactory } from '../../../src/ports/kv.ts'
import { countRun, repairState, refuseCorruptState } from '../../../src/meta/state/corruption-check.ts'
import type { MetaStores } from '../../../src/meta/common/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { id, LocalLog, openMachine } from '../kit.ts'

/** Enough for several blocks of LevelDB's log. */
const bucketsCount = 600
/** Made in one write to the store. */
const bucketsAtOnce = 20

describe('meta machine: corruption in the state files', () => {
  let base = ''
  let directory = ''
  const stores = (): MetaStores => ({
    files: createFiles(directory),
    kv: createLevelFactory(directory, { isVerified: () => true }),
  })

  /** The newest state file with this suffix. */
  async function file(ending: string): Promise<string> {
    const names = (await readdir(join(directory, 'state'))).filter((name) => name.endsWith(ending)).sort()
    return join(directory, 'state', names.at(-1) ?? ending)
  }

  async function flip(path: string, at: (length: number) => number): Promise<void> {
    const bytes = await readFile(path)
    const place = at(bytes.length)
    bytes[place] = (bytes[place] as number) ^ 0x10
    await writeFile(path, bytes)
  }

  async function refusal(): Promise<string> {
    try {
      await (await openMachine(stores())).close()
      return 'it opens'
    } catch (error) {
      return isStoreError(error) ? `${error.code} ${error.message}` : String(error)
    }
  }

  /** The next open converts the log into a table. */
  async function makeTable(): Promise<void> {
    await (await openMachine(stores())).close()
  }

  /** A write after the table was created records the last applied index. Returns that index. */
  async function makeTableAndWrite(): Promise<number> {
    await makeTable()
    const machine = await openMachine(stores())
    const log = new LocalLog(machine)
    log.index = machine.appliedIndex()
    await log.command({ kind: 'createBucket', name: 'last', commitId: id(bucketsCount) })
    await machine.close()
    return machine.appliedIndex()
  }

  async function fill(machine: MetaMachine): Promise<void> {
    const log = new LocalLog(machine)
    await log.command({ kind: 'found', clusterId: id(1), version: 1 })
    for (let i = 0; i < bucketsCount; i++) {
      // A scan waits until earlier writes have reached the store.
      if (i % bucketsAtOnce === 0) await machine.queries.buckets('', 1)
      await log.command({ kind: 'createBucket', name: `${'bucket-'.repeat(8)}${i}`, commitId: id(i) })
    }
    await machine.close()
  }

  before(async () => {
    base = await mkdtemp(join(tmpdir(), 'holdfast-state-rot-'))
    directory = join(base, 'whole')
    await fill(await openMachine(stores()))
  })

  beforeEach(async () => {
    directory = join(base, 'work')
    await rm(directory, { recursive: true, force: true })
    await cp(join(base, 'whole'), directory, { recursive: true })
  })

  after(async () => {
    await rm(base, { recursive: true, force: true })
  })

  it('in a table: the node does not start, and says what to do', async () => {
    await makeTable()
    expect(await refusal()).to.equal('it opens')
    await flip(await file('.ldb'), (length) => Math.floor(length / 3))
    expect(await refusal()).to.match(/^CORRUPT .*\.ldb.*: remove this member and add it again with an empty directory/)
  })

  it('in the log of the store, with later writes behind it: the node does not start', async () => {
    await flip(await file('.log'), () => 100)
    expect(await refusal()).to.match(/^CORRUPT .*\.log.*: remove this member/)
  })

  it('does not include a last write torn by a power cut, which the raft log still has', async () => {
    const path = await file('.log')
    await truncate(path, (await readFile(path)).length - 5)
    const machine = await openMachine(stores())
    expect(machine.appliedIndex()).to.be.within(1 + bucketsCount - bucketsAtOnce, bucketsCount)
    await machine.close()
  })

  it('at the end of its MANIFEST: the node does not start without what was written since', async () => {
    directory = join(base, 'merged')
    const kv = createLevelFactory(directory, { writeBufferBytes: 64 * 1024 })
    await fill(await openMachine({ ...stores(), kv }))
    expect(await file('.ldb')).to.match(/\d+\.ldb$/)
    const names = await readdir(join(directory, 'state'))
    const path = join(directory, 'state', names.find((name) => name.startsWith('MANIFEST')) ?? '')
    await truncate(path, (await readFile(path)).length - 5)
    // The truncated record either replaced a log or other tables, which were then removed, with new tables. Or it names
    // the first log, if the store was closed while writing its first table.
    expect(await refusal()).to.match(/^CORRUPT .*(\.(log|ldb) is missing|MANIFEST-\d+: it ends).*: remove this member/)
  })

  it('in the records that its MANIFEST begins with: the node does not start, and says what to do', async () => {
    const names = await readdir(join(directory, 'state'))
    const path = join(directory, 'state', names.find((name) => name.startsWith('MANIFEST')) ?? '')
    await truncate(path, (await readFile(path)).length - 5)
    expect(await refusal()).to.match(/^CORRUPT .*MANIFEST-\d+: it ends within.*: remove this member/)
  })

  it('a missing table: the node does not start, and says what to do', async () => {
    await makeTable()
    await rm(await file('.ldb'))
    expect(await refusal()).to.match(/^CORRUPT .*the table \d+\.ldb is missing.*: remove this member/)
  })

  it('a missing CURRENT: the node does not start with only the latest records, and repair recovers everything', async () => {
    const applied = await makeTableAndWrite()
    await rm(join(directory, 'state', 'CURRENT'))
    expect(await refusal()).to.match(/^CORRUPT .*CURRENT is missing: .*: remove this member/)
    const { lost, firstLost } = await repairState(stores(), 'state', false)
    expect([lost.length, firstLost]).to.deep.equal([1, false])
    const machine = await openMachine(stores())
    expect(machine.appliedIndex()).to.equal(applied)
    expect(await machine.queries.buckets('', bucketsCount + 2)).to.have.length(bucketsCount + 1)
    await machine.close()
  })

  it('a missing CURRENT and MANIFEST: a backup is needed', async () => {
    await makeTableAndWrite()
    for (const name of await readdir(join(directory, 'state'))) {
      if (/^(CURRENT|MANIFEST)/.test(name)) await rm(join(directory, 'state', name))
    }
    expect(await repairState(stores(), 'state', false).catch(String)).to.match(/CURRENT is missing: restore a backup/)
  })

  it('can be dropped when there is no other copy, and the rest is kept', async () => {
    const applied = await makeTableAndWrite()
    await flip(await file('.ldb'), (length) => Math.floor(length / 3))
    expect(await refusal()).to.match(/^CORRUPT/)
    expect((await repairState(stores(), 'state', true)).lost).to.have.length(1)
    expect(await refusal()).to.match(/^CORRUPT/)
    expect((await repairState(stores(), 'state', false)).copy).to.equal(join(directory, 'state.damaged-1'))
    const mended = await openMachine(stores())
    expect(mended.appliedIndex()).to.equal(applied)
    const buckets = await mended.queries.buckets('', 1000)
    expect(buckets.length).to.be.within(bucketsCount / 2, bucketsCount)
    expect(buckets.map(({ name }) => name)).to.include('last')
    await mended.close()
  })

  it('can be dropped from the log of the store too', async () => {
    await flip(await file('.log'), (length) => Math.floor(length / 2))
    expect((await repairState(stores(), 'state', false)).lost).to.have.length(1)
    const mended = await openMachine(stores())
    expect(mended.appliedIndex()).to.equal(1 + bucketsCount)
    expect((await mended.queries.buckets('', 1000)).length).to.be.within(1, bucketsCount - 1)
    await mended.close()
  })

  it('is not dropped if it may cover the last applied index, because entries would be applied twice', async () => {
    await makeTable()
    await flip(await file('.ldb'), () => 20)
    const outcome = await repairState(stores(), 'state', false).catch(String)
    expect(outcome).to.match(/the record of the last applied entry is lost.*: restore a backup/)
    expect(await readdir(directory)).to.not.include('state.damaged-1')
  })

  it('found at run time stops the node, and fails every later start', async () => {
    await makeTable()
    const clock = new ManualClock()
    const machine = createMachine(stores(), clock)
    const failures: unknown[] = []
    machine.onFailure((error) => failures.push(error))
    await machine.open()
    const pass = async (): Promise<void> => {
      for (let i = 0; i < 100; i++) {
        clock.advance(60_000)
        await new Promise<void>((resolve) => setTimeout(resolve, 1))
      }
    }
    await pass()
    expect(failures).to.deep.equal([])
    await flip(await file('.ldb'), (length) => Math.floor(length / 3))
    while (failures.length === 0) await pass()
    expect(String(failures[0])).to.match(/\.ldb.*: remove this member/)
    await machine.close()
    // A compaction may since have given the damaged data valid checksums.
    await rm(join(directory, 'state'), { recursive: true })
    await cp(join(base, 'whole', 'state'), join(directory, 'state'), { recursive: true })
    expect(await refusal()).to.match(/^CORRUPT .*\.ldb.*: remove this member/)
  })

  it('a missing state pointer file: the state is left untouched', async () => {
    await rename(join(directory, 'state'), join(directory, 'state-1'))
    const empty = await openMachine(stores())
    expect(empty.appliedIndex()).to.equal(0)
    await empty.close()
    expect(await readdir(join(directory, 'state-1'))).to.include('CURRENT')
  })

  it('is checked in the newest files before a start, and in the others later', async () => {
    let looked = 0
    const kv: KvFactory = {
      ...createLevelFactory(directory),
      scanForCorruption: async function* () {
        while (looked < 100_000) yield await Promise.resolve(looked++ === 5000 ? 'old damage' : undefined)
      },
    }
    await refuseCorruptState({ ...stores(), kv }, 'state')
    expect(looked).to.be.within(10, 20)
  })

  it('is checked in all files after three runs in a row that ended at once', async () => {
    const kv: KvFactory = {
      ...createLevelFactory(directory),
      scanForCorruption: async function* () {
        yield* [...Array.from({ length: 100 }, () => undefined), 'old damage']
      },
    }
    const start = async (runMs: number): Promise<void> => {
      const clock = new ManualClock()
      await countRun(stores(), clock, await refuseCorruptState({ ...stores(), kv }, 'state'))
      clock.advance(runMs)
      if (runMs > 1000) while ((await readdir(directory)).includes('state-starts')) clock.advance(1)
    }
    for (const runMs of [1000, 1000, 60_000, 1000, 1000, 1000]) await start(runMs)
    expect(await start(0).catch(String)).to.include('old damage')
  })
})
