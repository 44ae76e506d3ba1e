/** `holdfast export` on the disk of a default server that was killed and has lost its system disk. The tests run in order. */

import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { content } from '../support/content.ts'
import { flipByte } from '../support/disk/damage.ts'
import { expectFiles, exported, filesOf, listOf, stateOf } from '../support/export.ts'
import { runCli, until } from '../support/processes.ts'
import { untilJournaled } from '../support/server/journal.ts'
import { testMachines } from '../support/server/machines.ts'

const MiB = 2 ** 20
const oddKeys = [
  '../../escaped',
  '/rooted',
  'a',
  'a/b',
  'twice//slashed',
  'n'.repeat(300),
  'line\nbreak\x1b[2J',
  'folder/',
]

describe('real processes: export', () => {
  const machine = testMachines()
  const plain = new Map<string, Uint8Array>()
  const secret = content(2, 5 * MiB)
  const image = new Uint8Array(4 * MiB)
  let [disk, keyFile, out, beforeDelete] = ['', '', '', '']

  async function refusal(code: number, ...args: string[]): Promise<string> {
    const ended = await runCli(['export', ...args])
    expect([ended.code, ended.stdout], ended.stderr).to.eql([code, ''])
    expect(ended.stderr).to.match(/^holdfast: [^\n]+\n$/)
    return ended.stderr
  }

  before(async () => {
    const one = machine('one')
    ;[disk, keyFile, out] = [one.disk, machine.path('master.key'), machine.path('out')]
    await one.start(['--init', '--single'], { HOLDFAST_EXTENT_SIZE: '16MiB' })
    await one.ok(`master-key export ${keyFile}`)
    await untilJournaled(one)
    await one.withStore(async (store) => {
      await store.buckets.create('files')
      await store.buckets.create('empty')
      const sizes = {
        none: 0,
        small: 100,
        'deep/er/large': 9 * MiB,
        ...Object.fromEntries(oddKeys.map((key) => [key, 50])),
        'folder/': 0,
      }
      for (const [key, size] of Object.entries(sizes)) {
        plain.set(`files/${key}`, content(plain.size + 10, size))
        await store.put('files', key, plain.get(`files/${key}`)!, {
          metadata: { owner: 'ada' },
          tags: { kind: 'test' },
        })
      }
      await store.put('files', 'secret', secret, { encryption: 'cluster' })
      await store.volumes.create('vm', { size: image.length })
      const volume = await store.volumes.open('vm')
      image.set(content(3, 8192), MiB)
      await volume.write(MiB, image.subarray(MiB, MiB + 8192))
      await volume.close()
      plain.set('_volumes/vm', image)
      await store.put('files', 'deleted', 'it was here')
      await untilJournaled(one)
      const atMs = Math.ceil(Date.now() / 1000) * 1000
      beforeDelete = new Date(atMs).toISOString()
      await until('that second has passed', () => Date.now() > atMs + 100)
      await store.delete('files', 'deleted')
    })
    await untilJournaled(one)
    mkdirSync(machine.path('vault'))
    await one.ok(`archive add --to ${machine.path('vault')} --shared-filesystem`)
    await one.ok('archive run --wait')
    // It takes no lock, so a running node does not stop it.
    expect((await exported(['--disk', disk, '--check', '--master-key-file', keyFile])).failed).to.equal(0)
    await one.kill()
    rmSync(one.dir, { recursive: true })
  })

  it('returns all but the encrypted object without the master key, and changes nothing on the disk', async () => {
    const before = stateOf(disk)
    const { code, stdout, stderr } = await runCli(['export', '--disk', disk, '--into', out])
    expect(stdout).to.match(/^The metadata is that of \d{4}-\d\d-\d\d /)
    expect(stdout).to.match(/^failed: files\/secret: it needs the master key with check value [0-9a-f]{16}$/m)
    expect([code, stderr]).to.eql([6, 'holdfast: 1 object could not be returned\n'])
    expect(stateOf(disk)).to.eql(before)
    expectFiles(filesOf(out), plain)
    expect(readdirSync(out)).to.have.members([
      '_export.json',
      '_objects.jsonl',
      '_renamed',
      '_volumes',
      'empty',
      'files',
    ])
    const list = listOf(out)
    const keysOf = (outcome: string): string[] => list.filter((line) => line.outcome === outcome).map(({ key }) => key)
    expect(keysOf('renamed')).to.have.members(['../../escaped', '/rooted', 'a', 'twice//slashed', 'n'.repeat(300)])
    expect(keysOf('failed')).to.eql(['secret'])
    const facts = { file: 'files/small', metadata: { owner: 'ada' }, tags: { kind: 'test' } }
    expect(list.find(({ key }) => key === 'small')).to.deep.include(facts)
    expect(statSync(join(out, '_volumes/vm.img')).blocks * 512).to.be.below(MiB)
    expect(statSync(out).mode & 0o777).to.equal(0o700)
  })

  it('continues with the key, and skips the finished files', async () => {
    const result = await exported(['--disk', disk, '--into', out, '--master-key-file', keyFile])
    expect(result).to.include({ objects: plain.size + 1, skipped: plain.size, failed: 0, renamed: 5 })
    expectFiles(filesOf(out), new Map([...plain, ['files/secret', secret]]))
  })

  it('returns a deleted object with --at, and only the wanted prefix', async () => {
    await exported(['files/de', 'files/del', '--disk', disk, '--into', machine.path('earlier'), '--at', beforeDelete])
    expect(listOf(machine.path('earlier')).map(({ key }) => key)).to.eql(['deep/er/large', 'deleted'])
    expect(readFileSync(machine.path('earlier/files/deleted'), 'utf8')).to.equal('it was here')
  })

  it('continues a relative --at with the time that its first run meant', async () => {
    const file = machine.path('earlier/_export.json')
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), at: '1s' }))
    rmSync(machine.path('earlier/files/deleted'))
    await exported(['files/del', '--disk', disk, '--into', machine.path('earlier'), '--at', '1s'])
    expect(readFileSync(machine.path('earlier/files/deleted'), 'utf8')).to.equal('it was here')
  })

  it('returns the same from an archive in a directory, and changes nothing in it', async () => {
    const from = ['--from', machine.path('vault'), '--master-key-file', keyFile, '--into']
    const before = stateOf(machine.path('vault'))
    await exported([...from, machine.path('archived')])
    expectFiles(filesOf(machine.path('archived')), filesOf(out))
    expect(await refusal(2, ...from, machine.path('vault/out'))).to.include('is inside')
    expect(stateOf(machine.path('vault'))).to.eql(before)
  })

  it('is named by a restore that lacks the master key, or has a wrong one', async () => {
    const one = machine('one')
    const advised = `"holdfast export --disk ${disk} --into DIR"`
    writeFileSync(machine.path('wrong.key'), `${'ab'.repeat(32)}\n`, { mode: 0o600 })
    for (const flags of [[], ['--master-key-file', machine.path('wrong.key')]]) {
      expect((await one.spawn(['--restore', ...flags]).ended).stderr).to.include(advised)
    }
  })

  it('refuses bad input before it writes', async () => {
    const fresh = machine.path('fresh')
    const into = ['--disk', disk, '--into']
    symlinkSync(disk, machine.path('link'))
    expect(await refusal(2, '--into', fresh)).to.include('needs one source')
    expect(await refusal(2, '--disk', disk)).to.include('either --into')
    expect(await refusal(2, ...into, machine.path('link/out'))).to.include('is inside')
    expect(await refusal(2, ...into, fresh, '--scratch', disk)).to.include('give --scratch a directory elsewhere')
    expect(await refusal(2, ...into, machine.path('one'))).to.include('contains')
    expect(await refusal(4, ...into, join(out, 'files'))).to.include('has other files')
    expect(await refusal(4, ...into, out, '--at', beforeDelete)).to.include('holds an export of the newest state')
    expect(await refusal(2, ...into, fresh, '--at', '400d')).to.include('before the oldest backup')
    expect(await refusal(3, 'filse', ...into, fresh)).to.include('did you mean "files"')
    expect(await refusal(3, '--disk', machine.path('one'), '--into', fresh)).to.include(`give "${disk}"`)
    expect([fresh, join(disk, 'out')].filter((path) => existsSync(path))).to.eql([])
  })

  it('reads a disk without identity, index and backups with --backup, and lists a damaged object', async () => {
    const backups = machine.path('saved/meta-backups')
    cpSync(join(disk, 'meta-backups'), backups, { recursive: true })
    for (const name of ['identity', 'identity.copy', 'index', 'meta-backups'])
      rmSync(join(disk, name), { recursive: true })
    const target = machine.path('bare')
    expect(await refusal(3, '--disk', disk, '--into', target)).to.include('or give --backup FILE')
    expect(await flipByte(disk, plain.get('files/deep/er/large')!.subarray(5 * MiB, 5 * MiB + 64))).to.equal(true)
    const backup = join(
      backups,
      readdirSync(backups)
        .sort()
        .findLast((name) => name.endsWith('.hfb'))!,
    )
    const { failures } = await exported(
      ['--disk', disk, '--into', target, '--backup', backup, '--master-key-file', keyFile],
      6,
    )
    expect(failures.map(({ key, reason }) => `${key}: ${reason}`).join()).to.match(
      /^deep\/er\/large: chunk \w+ is damaged on \S+$/,
    )
    const intact = new Map([...plain, ['files/secret', secret]])
    intact.delete('files/deep/er/large')
    expectFiles(filesOf(target), intact)
    expect(existsSync(join(target, 'files/deep'))).to.equal(false)
  })
})
