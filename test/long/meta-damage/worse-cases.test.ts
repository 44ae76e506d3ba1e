/** Damage in a meta directory that the Raft log alone cannot repair, or that happens while the server runs. */

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { metaStores } from '../../../src/main/node/meta-stores.ts'
import { logFormats } from '../../../src/meta/common/identity.ts'
import { createMachine } from '../../../src/meta/state/machine.ts'
import { openBackend } from '../../../src/meta/wal/backend.ts'
import { until } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { damageFile, type FileDamage, filesBelow, putMore } from '../../support/server/file-damage.ts'
import { expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import { startCluster } from './matrix.ts'

function damage({ dir }: TestMachine, pattern: RegExp, how: FileDamage, place?: number): void {
  const names = filesBelow(join(dir, 'meta')).filter((name) => pattern.test(name))
  expect(names, String(pattern)).not.to.eql([])
  for (const name of names) damageFile(join(dir, 'meta', name), how, place)
}

/** Compacts the log of a stopped machine, which would take 20,000 entries otherwise. */
async function compactLog({ dir }: TestMachine): Promise<void> {
  const stores = metaStores(join(dir, 'meta'))
  const state = createMachine(stores)
  await state.open()
  const { index, term } = state.applied()
  await state.close()
  const backend = await openBackend(stores, logFormats.segments)
  const { store, recovered } = await backend.open(0)
  await store.compact(index, term, recovered.configs.at(-1) ?? recovered.base.config)
  await backend.close()
}

const wholeLog = /^raft-(segments|tail)/

describe('real processes: damage on one server whose Raft log is compacted', function () {
  this.timeout(60_000)
  const machine = testMachines()
  const keys: string[] = []
  let one: TestMachine
  before(async () => {
    one = machine('a')
    await startCluster([one])
    await putMore(one, keys, 5)
    await one.stop()
    await compactLog(one)
    await one.start()
  })
  beforeEach(() => putMore(one, keys, 5))

  async function expectWhole(line = ''): Promise<void> {
    await one.start()
    expect(one.running.output()).to.include(line)
    await expectStored(one, 'photos', keys)
    await one.untilHealthy(1)
  }

  for (const when of ['stopped', 'killed', 'running']) {
    it(`loses nothing to a log cleaner while it is ${when}`, async () => {
      if (when !== 'running') await (when === 'stopped' ? one.stop() : one.kill())
      execFileSync('find', [one.dir, one.disk, '-name', '*.log', '-delete'])
      if (when === 'running') await putMore(one, keys, 5).then(() => one.kill())
      await expectWhole('rebuilt from its tables')
    })
  }

  it("notices writes that are missing from the start of LevelDB's log", async () => {
    // A list waits until the state is written.
    await one.s3('GET', '/photos')
    await putMore(one, keys, 5)
    await one.stop()
    const path = join(one.dir, 'meta', filesBelow(join(one.dir, 'meta')).find((name) => /^state.*\.log$/.test(name))!)
    const log = readFileSync(path)
    writeFileSync(path, log.subarray(7 + log.readUInt16LE(4)))
    await expectWhole('rebuilt from its tables')
  })

  for (const [pattern, how] of [
    [/^state.*MANIFEST/, 'emptied'],
    [/^state.*\.ldb/, 'flipped'],
  ] as const) {
    it(`rebuilds the state from a backup after ${pattern.source} was ${how}`, async () => {
      await one.kill()
      damage(one, pattern, how, 0.3)
      await expectWhole('rebuilt from the backup')
    })
  }

  it('repairs a node that finds damage while it runs', async () => {
    await one.stop()
    const { output } = one.launch()
    // The scrubber reads the first table a second after the start.
    await one.withStore((store) => until('it leads', () => store.admin.status({ timeoutMs: 200 })))
    damage(one, /^state.*\.ldb/, 'flipped')
    await until('the state is rebuilt', () => output().includes('is rebuilt') && output().includes('is ready'))
    await one.untilHealthy(1)
    await expectStored(one, 'photos', keys)
  })

  it('gives advice that loses nothing while the disk with the backups is away', async () => {
    await one.stop()
    damage(one, /^state.*MANIFEST/, 'missing')
    renameSync(one.disk, `${one.disk}.away`)
    const { stderr } = await one.launch().ended
    expect(stderr).to.include('If a disk is not mounted')
    renameSync(`${one.disk}.away`, one.disk)
    await followAdvice(one, stderr, { only: '--restore' })
    await one.start()
    await expectStored(one, 'photos', keys)
  })
})

describe('real processes: a server loses its whole Raft log', function () {
  this.timeout(60_000)
  const machine = testMachines()
  const keys: string[] = []

  it('the only member reports a possible loss, and holds deletes', async () => {
    const [one, stored] = [machine('alone'), [] as string[]]
    await startCluster([one], ['--single'])
    await putMore(one, stored, 5)
    await one.stop()
    damage(one, wholeLog, 'missing')
    await one.start()
    const [line = ''] = /.*may be lost.*/.exec(one.running.output()) ?? []
    await followAdvice(one, line)
    expect((await one.cli('status --json')).stdout).to.include('DELETES_HELD')
    await expectStored(one, 'photos', stored)
    await one.stop()
  })

  it('one of two members gets the entries from the other', async () => {
    const [a, b] = [machine('a'), machine('b')]
    await startCluster([a, b])
    for (const one of [b, a]) {
      // Only the journal still has the Raft configuration.
      await untilJournaled(one)
      const [backups, older] = [join(one.disk, 'meta-backups'), machine.path(`${one.name}-backups`)]
      await until('its journal is copied', () => cp(backups, older, { recursive: true }).then(() => true))
      await putMore(a, keys, 5)
      await one.kill()
      // With a complete journal, it would need no entry. It could then become the leader, and hold deletes.
      rmSync(backups, { recursive: true })
      renameSync(older, backups)
      damage(one, wholeLog, 'emptied')
      await one.start()
      await a.untilHealthy(2)
      await expectStored(one, 'photos', keys)
    }
  })

  it('one of three members is replaced', async () => {
    const [a, c] = [machine('a'), machine('c')]
    await c.start(a.joinFlags())
    await a.untilHealthy(3)
    await putMore(a, keys, 5)
    await a.kill()
    damage(a, wholeLog, 'missing')
    rmSync(join(a.dir, 'meta', 'raft-identity'))
    await a.start()
    await c.untilHealthy(3)
    expect(readdirSync(a.dir).join(' ')).to.include('meta.removed-')
    await expectStored(a, 'photos', keys)
  })
})

describe('real processes: one of two members cannot rebuild its state', function () {
  this.timeout(60_000)
  const machine = testMachines()

  it('gives advice that loses nothing', async () => {
    const [a, b, keys] = [machine('a'), machine('b'), [] as string[]]
    await startCluster([a, b])
    await putMore(a, keys, 5)
    await b.stop()
    await compactLog(b)
    damage(b, /^state.*MANIFEST/, 'emptied')
    rmSync(join(b.disk, 'meta-backups'), { recursive: true, force: true })
    const { output } = b.launch()
    const line = await until('it names the damage', () => /.*is damaged.*\n/.exec(output())?.[0])
    await followAdvice(a, line.replaceAll(b.dir, a.dir))
    await a.start()
    await until('the other machine follows', () => output().includes('holdfast is ready'))
    await expectStored(a, 'photos', keys)
  })
})
