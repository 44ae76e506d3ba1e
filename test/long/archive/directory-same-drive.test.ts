/** A real server whose archive is on the drive of its data, behind a Btrfs subvolume and a loop file. */

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect } from 'chai'
import { locateArchives } from '../../../src/main/archiver/locate.ts'
import { archiverDirectories as directories } from '../../../src/main/archiver/files.ts'
import { type LoopFilesystem, loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

requires(...loopFilesystems, 'mkfs.btrfs', 'btrfs').describe('long: an archive on the drive of the data', () => {
  let pool: LoopFilesystem
  after(async () => {
    await machine('a').stop()
    await pool.remove()
  })
  const machine = testMachines()
  const status = async (): Promise<string> => (await machine('a').cli('status --summary')).stdout.replace(/\s+/g, ' ')

  before(() => {
    pool = mountLoopFilesystem(machine.path('pool'), 'btrfs', '8G')
    for (const name of ['data', 'archive']) execFileSync('btrfs', ['subvolume', 'create', join(pool.path, name)])
  })

  it('archive rule 20: does not protect the site from a subvolume beside the data disk', async () => {
    const one = machine('a')
    await one.start(['--init', '--single', '--disk', `${pool.path}/data`])
    await one.ok(`master-key export ${machine.path('key')}`)
    const { code, stderr } = await one.cli(`archive add --to ${pool.path}/archive`)
    expect([code, stderr.includes('is on the same drive as')], stderr).to.eql([0, true])
    await one.ok('archive run --wait')
    expect(await status()).to.match(/the site NO archive main is on the same drive as \S+data/)
    expect(await one.ok('status')).to.include('ARCHIVE_NOT_SEPARATE')
    expect(await one.ok('archive status')).to.match(/read whole +once in about 25 days/)
  })

  it('knows a store at an address of this machine or of a node', async () => {
    const kindOf = async (host: string): Promise<string | undefined> => {
      const place = { origin: `https://${host}:9000`, bucket: 'vault', prefix: '' }
      const cluster = { addresses: ['192.0.2.1:7400', '[2001:db8::1]:7400'], diskPaths: [] }
      // These are numbers, so nothing is looked up or sent.
      return (await locateArchives(directories, [])(place, cluster, new AbortController().signal))?.kind
    }
    for (const host of ['127.0.0.9', '192.0.2.1', '[2001:db8::1]']) expect(await kindOf(host)).to.equal('same-machine')
    expect(await kindOf('192.0.2.9')).to.equal('separate')
  })
})
