/** The simulation of `holdfast server` under rollbacks and damage, its oracle, and its directories. */

import { expect } from 'chai'
import { utf8 } from '../../src/base/bytes.ts'
import { nodeCrypto } from '../../src/drivers/system/crypto.ts'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { ServerDisk } from '../../src/sim/recovery/disk.ts'
import { Oracle, type TrackedObject } from '../../src/sim/recovery/oracle.ts'
import { SimDataDirectory, SimDirectory } from '../../src/sim/world/directories.ts'
import { Seeded } from '../../src/sim/world/seed.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: recovery', () => {
  const run = (seed: number): ReturnType<typeof simulate> =>
    simulate({ turns, seed, chaosMs: 0, healMs: 0, recovery: { crypto: nodeCrypto } })

  it('brings back every object of a server whose data directory was put back, the same way in each run', async () => {
    const { plan, hash } = await run(13)
    expect(plan).to.match(/^servers with \d disks, stop and revert, data of a back to copy \d$/)
    expect((await run(13)).hash).to.equal(hash)
  })

  it('has advice for a data directory from before a restore, when no backup is left', async () => {
    expect((await run(16)).plan).to.match(/--restore on a.*revert without backups.*--restore on a/)
  })

  it('names the journal of a machine that kept running while the others were rolled back', async () => {
    expect((await run(2130)).plan).to.match(/clone.*--restore --backup \S+ on b/)
  })

  it('restores from a meta directory that predates a restore, if the disk is older still', async () => {
    expect((await run(377)).plan).to.match(/meta of a back to copy 1, disk1 of a back to copy 0.*--restore on a/)
  })

  it('names the meta directory of a member that is ahead, when no file is', async () => {
    expect((await run(757_002_553)).plan).to.match(/--restore --backup \S+\/meta on/)
  })

  it('has advice for the clone of a machine that has since joined again', async () => {
    expect((await run(117)).plan).to.match(/--join on a.*clone.*--join on a/)
  })
})

describe('sim: the oracle of recovery', () => {
  let data: SimDataDirectory
  let disk: ServerDisk
  let oracle: Oracle
  let object: TrackedObject
  const check = (): void => oracle.check('now')

  beforeEach(() => {
    data = new SimDataDirectory('/data')
    disk = new ServerDisk(new SimDirectory('/disk'))
    oracle = new Oracle([{ name: 'a', host: '', data, disks: [disk], say: () => {} }])
    object = oracle.newObject(new Seeded(1))
    oracle.objects.set(object.key, object)
    disk.directory.extents.replace(1, object.body.slice())
    disk.chunks.set(7, object.body.length)
    disk.directory.backups.replace('backup', utf8(`...${object.contentType}...`))
    check()
  })

  it('notices a deleted chunk, though its bytes are still in the extent', () => {
    disk.chunks.clear()
    expect(check).to.throw('the last bytes of the recoverable Object-001 were destroyed')
  })

  it('notices overwritten bytes, unless a fault did it', () => {
    disk.directory.extents.flip(1, 50)
    expect(check).to.throw('the last bytes')
    oracle.acceptFault()
    check()
  })

  it('notices the pruning of the last record, and counts one in a directory that was moved aside', () => {
    disk.directory.backups.wipe()
    expect(check).to.throw('the last records')
    data.at('meta.before-restore').extents.replace(1, utf8(object.contentType))
    check()
  })
})

describe('sim: a folder', () => {
  it('keeps synced bytes through a power failure, tears the others, and leaves a copy alone', async () => {
    const whole = new Set<number>()
    for (let seed = 1; seed <= 60; seed++) {
      const directory = new SimDirectory('/disk', new Seeded(seed))
      const writer = await directory.diskPort().backups.create('file')
      await writer.append(utf8('ab'))
      await writer.sync()
      for (const text of ['cd', 'ef']) await writer.append(utf8(text))
      const copy = directory.copy()
      directory.crash()
      const left = directory.backups.peekWhole('file')
      expect([...left]).to.deep.equal([...utf8('abcdef'.slice(0, left.length))])
      whole.add(left.length)
      directory.copyFrom(copy)
      expect(directory.backups.peekWhole('file')).to.have.length(6)
    }
    expect([...whole]).to.have.members([2, 4, 6])
  })
})
