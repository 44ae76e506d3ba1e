/** `holdfast export` and `server --restore` on disks whose metadata is old or damaged (docs/RULES.md, export rules 9 and 10). */

import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { exported } from '../support/export.ts'
import { runCli } from '../support/processes.ts'
import { untilJournaled } from '../support/server/journal.ts'
import { testMachines } from '../support/server/machines.ts'

describe('real processes: old or damaged metadata', () => {
  const machine = testMachines()
  const names = Array.from({ length: 30 }, (_, i) => `key-${i}`)

  /** Copies of both disks, as they were at a stop. */
  const disksAt = (time: string): [string, string] => [machine.path(`${time}/a`), machine.path(`${time}/b`)]
  const folderOf = (disk: string): string => join(disk, 'meta-backups')
  function copy(from: readonly string[], time: string): [string, string] {
    for (const [at, disk] of disksAt(time).entries()) cpSync(from[at]!, disk, { recursive: true })
    return disksAt(time)
  }

  function damageJournals(disks: readonly string[]): void {
    for (const folder of disks.map(folderOf)) {
      const files = readdirSync(folder).flatMap((name) => (name.endsWith('.hfj') ? join(folder, name) : []))
      for (const file of files) {
        const bytes = readFileSync(file)
        const at = bytes.indexOf('key-13')
        if (at >= 0) writeFileSync(file, bytes.fill(0x55, at, at + 64))
      }
    }
  }

  before(async () => {
    const one = machine('one')
    const disks = [one.disk, `${one.disk}-2`]
    const start = (...flags: string[]): Promise<unknown> =>
      one.start([...flags, '--single', '--disk', ...disks], { HOLDFAST_EXTENT_SIZE: '16MiB' })
    await start('--init')
    await one.ok(`master-key export ${machine.path('master.key')}`)
    await untilJournaled(one)
    await one.stop()
    copy(disks, 'empty')
    await start()
    await one.withStore(async (store) => {
      await store.buckets.create('files')
      for (const name of names) await store.put('files', name, name)
    })
    await one.stop()
    copy(disks, 'full')
    await start()
    await one.withStore(async (store) => {
      await store.delete('files', 'key-0')
      await store.put('files', 'key-1', 'changed')
    })
    await one.stop()
    copy(disks, 'changed')
  })

  it('names the absent disk of an old journal, counts the data without a name, and continues with that disk', async () => {
    const [old, other] = copy(disksAt('full'), 'old')
    rmSync(folderOf(old), { recursive: true })
    cpSync(folderOf(disksAt('empty')[0]), folderOf(old), { recursive: true })
    const into = ['--into', machine.path('out-old')]
    const { code, stdout, stderr } = await runCli(['export', '--disk', old, ...into])
    expect(code, stdout + stderr).to.equal(6)
    expect(stdout).to.match(/^Exported 0 of 0 objects .* INCOMPLETE/m)
    expect(stdout).to.match(/^incomplete: the metadata has no name for [1-9]\d* chunks/m)
    expect(stdout).to.include(`  ${machine('one').disk}-2 of machine`)
    expect((await runCli(['export', 'files', '--disk', old, '--check'])).stderr).to.include('it is incomplete')
    expect(await exported(['--disk', old, other, ...into])).to.include({ objects: 30, complete: true })
  })

  it('does not trust a disk that saw nothing of the later changes, without the other disk of its machine', async () => {
    const { gaps } = await exported(['--disk', disksAt('empty')[0], '--check'], 6)
    expect(gaps.map(({ kind }) => kind)).to.eql(['disk'])
  })

  it('reports damage in the middle of the journal, also with --check', async () => {
    const disks = copy(disksAt('full'), 'damaged')
    damageJournals(disks.slice(0, 1))
    expect(await exported(['--disk', ...disks, '--check'])).to.include({ objects: 30, complete: true })
    damageJournals(disks.slice(1))
    const { objects, complete, gaps, unnamed } = await exported(['--disk', ...disks, '--check'], 6)
    expect([complete, objects < 30, objects + unnamed.chunks]).to.eql([false, true, 30])
    expect(gaps.map(({ kind }) => kind)).to.include('journal')
    const { code, stdout } = await runCli(['export', '--disk', ...disks, '--into', machine.path('out-damaged')])
    expect(code).to.equal(6)
    expect(stdout).to.match(/^incomplete: \S+\.hfj has changes up to /m)
  })

  it('gives the names of a repeat to the newest metadata, and is incomplete after a run with older metadata', async () => {
    const run = (time: string, code = 0): ReturnType<typeof exported> =>
      exported(['--disk', ...disksAt(time), '--into', machine.path('out')], code)
    const expectChanged = (): void => {
      expect(readdirSync(machine.path('out/files'))).to.have.members(names.slice(1))
      expect(readFileSync(machine.path('out/files/key-1'), 'utf8')).to.equal('changed')
    }
    await run('full')
    expect(await run('changed')).to.include({ outdated: 2, skipped: 28 })
    expectChanged()
    rmSync(machine.path('out'), { recursive: true })
    await run('changed')
    expect((await run('full', 6)).gaps.map(({ kind }) => kind)).to.eql(['earlier-run'])
    await run('changed')
    expectChanged()
  })

  it('finishes a restore from a damaged journal, says what it lacks, and exits with 6', async () => {
    const one = machine('one')
    const disks = [one.disk, `${one.disk}-2`]
    damageJournals(disks)
    renameSync(join(one.dir, 'meta'), machine.path('lost-meta'))
    const { code, stdout, stderr } = await one.spawn(['--restore', '--disk', ...disks]).ended
    expect(code, stderr).to.equal(6)
    expect(stderr).to.match(/the restore is incomplete: .*\.hfj has changes up to /)
    expect(stdout).to.include('takeover --yes')
    await one.start(['--single', '--disk', ...disks])
    expect(await one.ok('cat files/key-0')).to.equal('key-0')
  })
})
