/** The driver of a directory while its disk comes and goes, and the test of a new directory. */

import { expect } from 'chai'
import { markerName } from '../../../src/core/archive/names.ts'
import type { DirectoryPlace } from '../../../src/model/archive/place.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { ArchiveFiles } from '../../../src/ports/archive/files.ts'
import { type DirectoryEnv, directoryArchiveFiles } from '../../../src/replication/archive/directory/files.ts'
import { type DirectoryProbe, probeDirectory } from '../../../src/replication/archive/directory/probe.ts'
import { MemoryMountPoint } from '../../../src/sim/archive/mount-point.ts'
import { MemoryBucket } from '../../../src/sim/s3/bucket.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { collected, s3Env } from '../../support/peers/client.ts'

const { signal } = new AbortController()
const byte = new Uint8Array(1)
const writer = { clusterId: 'one', incarnation: 1 }
const clock = { ...s3Env.clock, after: (_ms: number, then: () => void) => s3Env.clock.after(0, then) }

let mountPoint: MemoryMountPoint
let disk: MemoryBucket
let env: DirectoryEnv
const namesOn = (one: MemoryBucket): string[] => mountPoint.filesOf(one).map(({ key }) => key)
const probe = (changes: Partial<DirectoryProbe> = {}): ReturnType<typeof probeDirectory> =>
  probeDirectory(env, { place: { path: mountPoint.path }, use: 'write', writer, dataPaths: [], ...changes }, signal)

function plugIn(): MemoryBucket {
  const next = new MemoryBucket(s3Env)
  mountPoint.mount(next)
  return next
}

function reset(): void {
  mountPoint = new MemoryMountPoint(s3Env)
  env = { ...s3Env, directories: mountPoint.directories({ ...s3Env, clock }) }
  disk = plugIn()
}

describe("an archive's files in a directory", () => {
  let place: DirectoryPlace
  let files: ArchiveFiles
  const calls = {
    put: () => files.put('points/b.point', [byte], 0),
    get: () => files.get('points/a.point'),
    list: () => collected(files.list('points/')),
    remove: () => files.remove('points/a.point'),
    nowMs: () => files.nowMs(),
  }

  beforeEach(async () => {
    reset()
    place = (await probe()).place
    files = directoryArchiveFiles(env, place, signal)
    await files.put('points/a.point', [byte], 0)
  })

  for (const [name, call] of Object.entries(calls)) {
    it(`archive rules 14 and 15: ${name} fails without the disk, changes nothing, and works again with it`, async () => {
      const changes: string[] = []
      mountPoint.before = (kind, file) => void (kind === 'write' && changes.push(file))
      mountPoint.unmount('empty')
      // The first call has the directory open, and the second opens the mount point.
      expect([await codeOf(call()), await codeOf(call())]).to.eql(['UNAVAILABLE', 'UNAVAILABLE'])
      expect([changes, namesOn(mountPoint.beneath)]).to.eql([[], []])
      mountPoint.mount(disk)
      expect(await codeOf(call())).to.equal('none')
    })
  }

  it('archive rule 14: changes nothing on another disk at the path, even one of the same cluster', async () => {
    mountPoint.unmount()
    const other = plugIn()
    await probe()
    other.put('points/a.point', byte)
    const before = namesOn(other)
    await codeOf(calls.get())
    for (const call of Object.values(calls)) expect((await failureOf(call())).message).to.include('another archive')
    expect(namesOn(other)).to.eql(before)
  })

  it('archive rule 15: a reader keeps to the archive that it found, and a restored cluster to its point', async () => {
    disk.delete(markerName)
    const source = directoryArchiveFiles(env, { path: place.path, knownFile: 'points/a.point' }, signal)
    files = directoryArchiveFiles(env, { path: place.path }, signal)
    expect([await calls.list(), await collected(source.list('points/'))].map(({ length }) => length)).to.eql([1, 1])
    mountPoint.unmount('empty')
    expect([await codeOf(calls.get()), await codeOf(source.get('packs/a'))]).to.eql(['UNAVAILABLE', 'UNAVAILABLE'])
    files = directoryArchiveFiles(env, { path: place.path }, signal)
    expect((await failureOf(calls.list())).message).to.include('holds no archive')
  })

  it('archive rule 15: calls a file damaged only if its read fails again while the marker is readable', async () => {
    let failures = 2
    mountPoint.before = (_call, name) => {
      if (name === 'points/a.point' && failures-- > 0) throw new StoreError('CORRUPT', 'EIO')
    }
    expect(await codeOf(calls.get())).to.equal('none')
    failures = Infinity
    expect(await codeOf(calls.get())).to.equal('CORRUPT')
    mountPoint.before = () => {
      throw new StoreError('CORRUPT', 'EIO')
    }
    expect(await codeOf(calls.get())).to.equal('UNAVAILABLE')
  })

  it('archive rule 16: lists no file of an interrupted put, and removes it after an hour', async () => {
    const before = namesOn(disk)
    await codeOf(files.put('points/b.point', [byte], 0, async () => mountPoint.unmount()))
    mountPoint.mount(disk)
    expect((await collected(files.list(''))).map(({ name }) => name)).to.eql(before)
    await files.removeTemporary?.()
    expect(namesOn(disk)).to.have.length(before.length + 1)
    disk.skewMs = () => 2 * 3_600_000
    await files.removeTemporary?.()
    expect(namesOn(disk)).to.eql(before)
  })

  it('archive rule 18: reads the marker from the medium, and all files for the archiver', async () => {
    const cached: string[] = []
    const open: DirectoryEnv['directories']['open'] = async (...call) => {
      const directory = await env.directories.open(...call)
      const read: typeof directory.read = (name, range, isUncached) => {
        if (!isUncached) cached.push(name)
        return directory.read(name, range, isUncached)
      }
      return { ...directory, read }
    }
    const watched = { ...env, directories: { ...env.directories, open } }
    await directoryArchiveFiles(watched, place, signal, true).get('points/a.point')
    expect(cached).to.eql([])
    await directoryArchiveFiles(watched, place, signal).get('points/a.point')
    expect(cached).to.eql(['points/a.point'])
  })

  it("has the disk's clock, and the machine's while the disk is full", async () => {
    disk.skewMs = () => 1e9
    expect(await files.nowMs()).to.be.closeTo(Date.now() + 1e9, 60_000)
    mountPoint.before = (call) => {
      if (call === 'write') throw new StoreError('NO_SPACE', 'full')
    }
    expect(await files.nowMs()).to.be.closeTo(Date.now(), 60_000)
    expect(await codeOf(calls.put())).to.equal('NO_SPACE')
  })

  it('refuses a lock, and a name outside the directory', async () => {
    expect(await codeOf(files.put('packs/a', [byte], 1))).to.equal('INVALID_ARGUMENT')
    for (const name of ['../a', '/etc/passwd', 'packs/../../a'])
      expect(await codeOf(files.get(name))).to.equal('CORRUPT')
  })
})

describe("the test of an archive's directory", () => {
  beforeEach(reset)

  it('archive rule 14: refuses an empty mount point, a data disk and other files, and writes nothing', async () => {
    const refusal = async (changes: Partial<DirectoryProbe> = {}): Promise<string> =>
      (await failureOf(probe(changes))).message
    expect(await refusal({ dataPaths: ['/mnt'], sharedFilesystem: true })).to.include('is inside /mnt')
    disk.put('holiday.jpg', byte)
    expect(await refusal()).to.include('holds other files, such as "holiday.jpg"')
    mountPoint.unmount()
    expect(await refusal()).to.match(/root filesystem.*--shared-filesystem/)
    expect(await refusal({ dataPaths: ['/mnt/arch'] })).to.include('on the filesystem of /mnt/arch')
    expect(await refusal({ use: 'take over', sharedFilesystem: true })).to.include('holds no archive')
    expect([namesOn(disk), namesOn(mountPoint.beneath)]).to.eql([['holiday.jpg'], []])
    await probe({ sharedFilesystem: true })
  })

  it("continues the cluster's own archive, and leaves that of another cluster as it is", async () => {
    disk.put('lost+found/1', byte)
    const { place } = await probe()
    expect((await probe()).place).to.eql(place)
    disk.delete(markerName)
    const [before, other] = [namesOn(disk), { ...writer, clusterId: 'two' }]
    expect(await codeOf(probe({ writer: other }))).to.equal('WRONG_CLUSTER')
    expect(await probe({ writer: other, use: 'read' })).to.include({ isForeign: true })
    expect(namesOn(disk)).to.eql(before)
    expect(await probe({ writer: other, use: 'take over' })).to.include({ isForeign: false })
    expect((await failureOf(probe({ place, use: 'take over' }))).message).to.include('holds another archive')
  })
})
