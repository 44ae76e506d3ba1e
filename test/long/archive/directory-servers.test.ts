/** The commands of an archive in a directory, on default servers: bad input, a full disk, a hung share and a failover. */

import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { expect } from 'chai'
import { pointsIn, restoreOn, untilDirectory } from '../../support/archive/directory.ts'
import { type Share, shareNeeds, sshfs } from '../../support/archive/media.ts'
import { type LoopFilesystem, loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { expectStored, s3Load, testMachines } from '../../support/server/machines.ts'

requires(...loopFilesystems, ...shareNeeds).describe('long: an archive in a directory, on three servers', () => {
  let usb: LoopFilesystem
  let nas: Share
  after(async () => {
    await nas.remove()
    await Promise.all(['a', 'b', 'c', 'spare'].map((name) => machine(name).stop()))
    await usb.remove()
  })
  const machine = testMachines()
  const archive = (line: string): Promise<string> => machine('a').ok(`archive ${line}`)
  const status = async (): Promise<string> => (await machine('a').cli('status')).stdout
  const remount = (option: string): unknown => execFileSync('mount', ['-o', `remount,${option}`, usb.path])
  let keys: string[]

  async function refused(line: string): Promise<string> {
    const { code, stdout, stderr } = await machine('a').cli(`archive ${line}`)
    expect(code, `${line}: ${stdout}${stderr}`).to.be.within(1, 7)
    return stderr
  }

  before(async () => {
    usb = mountLoopFilesystem(machine.path('usb'), 'ext4', '256M')
    nas = await sshfs(machine.path('nas'))
    await machine('a').start(['--init'])
    for (const name of ['b', 'c']) await machine(name).start(machine('a').joinFlags())
    await machine('a').untilHealthy(3)
    await machine('a').ok(`master-key export ${machine.path('key')}`)
  })

  it('shows ARCHIVE_MISSING once the cluster has data', async () => {
    await machine('a').ok('mb photos')
    expect(await status()).not.to.include('ARCHIVE_MISSING')
    keys = await s3Load(machine('a'), 'photos').stop()
    expect(await status()).to.match(/^healthy.*ARCHIVE_MISSING/s)
  })

  it('archive rule 14: refuses bad input with the machines and the cause, and writes nothing', async () => {
    const empty = machine.path('empty')
    mkdirSync(empty)
    expect(await refused('add --to mnt/usb')).to.include('absolute path')
    expect(await refused(`add --to ${usb.path} --lock 1d`)).to.include('no locks')
    expect(await refused(`add --to ${usb.path} --aws-profile any`)).to.include('no key')
    expect(await refused(`add --to ${usb.path}/none`)).to.match(/on a, b, c: .*does not exist/)
    expect(await refused(`add --to ${machine.path('key')}`)).to.include('is not a directory')
    expect(await refused(`add --to ${empty}`)).to.include('--shared-filesystem')
    expect(await refused(`add --to ${machine('b').disk}`)).to.match(/on b: \S+ is inside/)
    remount('ro')
    expect(await refused(`add --to ${usb.path}`)).to.include('read-only')
    remount('rw')
    expect([readdirSync(empty), readdirSync(usb.path)]).to.eql([[], ['lost+found']])
    expect(await status()).not.to.include('ARCHIVE_REMOVED')
  })

  it('reports a full filesystem, keeps its points, and prunes there', async () => {
    await archive(`add --name usb --to ${usb.path} --away 14d`)
    await archive('run --name usb --wait')
    expect(await status()).not.to.include('ARCHIVE_MISSING')
    const filler = join(usb.path, 'filler')
    expect(() =>
      writeFileSync(filler, Buffer.alloc(statfsSync(usb.path).blocks * statfsSync(usb.path).bsize)),
    ).to.throw('ENOSPC')
    await machine('a').withStore((store) => store.put('photos', 'large', randomBytes(20_000_000)))
    await archive('run --name usb')
    await until('it is reported', async () => /ARCHIVE_FAILING.*is full/.test(await status()))
    await archive('prune --name usb --wait').catch((error: Error) =>
      expect(error.message).to.include('the store is full'),
    )
    expect((await pointsIn(usb.path, machine.path('key'))).points[0]?.state).to.equal('complete')
    rmSync(filler)
    await archive('run --name usb --wait')
  })

  it('archive rule 18: a rehearsal finds damage on the medium that the page cache hides', async () => {
    await untilDirectory(machine('a'), 'usb', 'idle')
    const packs = readdirSync(join(usb.path, 'packs'), { recursive: true, withFileTypes: true }).filter((one) =>
      one.isFile(),
    )
    const paths = packs.map(({ parentPath, name }) => join(parentPath, name))
    const path = paths.toSorted((a, b) => statSync(a).mtimeMs - statSync(b).mtimeMs).at(-1)!
    const pack = readFileSync(path)
    const device = String(execFileSync('findmnt', ['--noheadings', '--output', 'SOURCE', usb.path])).trim()
    const image = readFileSync(`/sys/block/${basename(device)}/loop/backing_file`, 'utf8').trim()
    const file = openSync(image, 'r+')
    writeSync(file, 'damage', readFileSync(image).indexOf(pack.subarray(0, 64)) + 100)
    closeSync(file)
    expect(readFileSync(path).equals(pack)).to.equal(true)
    expect(await refused('rehearse --name usb --wait')).to.include('damaged or missing')
    await until('a new point has passed', async () => !(await status()).includes('REHEARSAL_FAILED'))
  })

  it('archive rule 19: says when the disk can be unmounted, and names it after a key rotation', async () => {
    await untilDirectory(machine('a'), 'usb', 'idle')
    expect(await archive('status')).to.include('it can be unmounted')
    // The archivers look at the marker for a moment every few seconds.
    await until('no file is open', () => execFileSync('umount', [usb.path], { stdio: 'pipe' }), 5000)
    await machine('a').ok(`master-key rotate ${machine.path('key-2')}`)
    await untilDirectory(machine('a'), 'usb', 'absent')
    expect(await machine('a').ok('master-key status')).to.match(/archive +usb needs the key/)
    expect(await status()).not.to.match(/ARCHIVE_(FAILING|LATE|POINTS_LOST)/)
    usb.mount()
    await until('it has the new key', async () => !(await machine('a').ok('master-key status')).includes('usb'))
    await archive('get latest photos --name usb --into back')
    await expectStored(machine('a'), 'back', keys)
  })

  it('archive rule 18: a hung share stalls no other archive and no stop, and another machine continues', async () => {
    await machine('a').ok(`master-key export ${machine.path('key-3')}`)
    await archive(`add --name nas --to ${machine.path('nas')}`)
    await archive('run --name nas --wait')
    const { directory } = await untilDirectory(machine('a'), 'nas', 'idle')
    const { meta } = await machine('a').untilHealthy(3)
    const holder = machine(meta.find(({ id }) => id === directory?.archiver)!.machine!)
    const other = machine(holder.name === 'a' ? 'b' : 'a')
    await other.ok('archive set --name nas --rate 4MiB')
    await other.withStore((store) => store.put('photos', 'large', randomBytes(40_000_000)))
    await other.ok('archive run --name nas')
    await until('it sends', async () => (await other.ok('archive status --name nas')).includes('running'))
    nas.hang()
    await other.ok('archive run --name usb --wait')
    expect((await holder.stop())?.code).to.equal(0)
    await nas.pull()
    await nas.mount()
    await other.ok('archive set --name nas --rate none')
    await other.ok('archive run --name nas --wait')
    expect(await untilDirectory(other, 'nas', 'idle')).to.include({ lost: null, damagedFiles: 0 })
  })

  it('restores from a read-only mount at another path, and takes that disk over once it is writable', async () => {
    await Promise.all(['a', 'b', 'c'].map((name) => machine(name).stop()))
    const [spare, moved] = [machine('spare'), join(usb.path, 'moved')]
    const names = readdirSync(usb.path).filter((name) => name !== 'lost+found')
    mkdirSync(moved)
    execFileSync('mv', [...names, moved], { cwd: usb.path })
    remount('ro')
    await restoreOn(spare, ['--from', moved, '--master-key-file', machine.path('key-2')])
    await expectStored(spare, 'photos', keys)
    expect((await spare.cli('takeover --yes')).stdout).to.match(/left +archive usb .*read-only/)
    await until('it is writable', () => remount('rw'))
    await spare.ok('clock confirm --yes')
    await spare.ok('takeover --yes')
    expect(await spare.ok('archive status --name usb')).to.include(`usb at ${moved}`)
    expect(JSON.parse(await spare.ok('archive run --name usb --wait --json')))
      .to.have.property('sentBytes')
      .below(1e6)
  })
})
