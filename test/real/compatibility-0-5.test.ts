/**
 * The directories, backups, journal and archive of `holdfast server` 0.5.0 (commit 67451e70) work with this build, and the
 * release can take over again. The tests run in order. A second server is the archive's store.
 */

import { expect } from 'chai'
import { newestVersion } from '../../src/model/version.ts'
import { ReleasedServer } from '../compatibility/released-server.ts'
import { bucket, raiseVersion, switchTo } from '../compatibility/servers.ts'
import { ArchiveSite } from '../support/archive/site.ts'
import { peerOf } from '../support/peers/peers.ts'
import { cliPath } from '../support/processes.ts'
import { release050 } from '../support/released.ts'
import { untilJournaled } from '../support/server/journal.ts'
import { expectStored, type TestMachine, testMachines } from '../support/server/machines.ts'
import { succeeds } from '../support/server/restore.ts'

const replayed = /replayed [1-9]\d* later changes/

describe('real processes: compatibility with holdfast server 0.5.0', () => {
  const machine = testMachines()
  let server: ReleasedServer
  let one: TestMachine
  let site: ArchiveSite

  /** Restores the newest point with `build` on an empty machine. */
  async function expectArchived(name: string, build: string): Promise<void> {
    const target = machine(name)
    target.build = build
    await succeeds(site.restore(target, '--single').ended)
    await target.start([])
    await expectStored(target, bucket, server.keys)
    await target.stop()
  }

  before(async () => {
    one = machine('one')
    server = await ReleasedServer.create(await release050(), one)
    // From here on, new objects are only in the journal.
    await one.stop()
    await one.start(['--backup-interval', '1h'])
    await server.put('journaled')
    await untilJournaled(one)
    await server.killAndSave()
  })

  after(() => site?.peer.stop())

  it('opens its directories, and stays at version 5', async () => {
    one.build = cliPath
    await one.start()
    await server.expectServing('switched', 5)
    await one.ok('fsck --deep')
  })

  it('rolls back to the release', async () => {
    await switchTo(one, server.release.cli)
    await server.expectServing('rolled-back', 5)
  })

  it('restores an archive that the release wrote', async () => {
    const vault = machine('vault')
    await vault.start(['--init', '--single', '--s3-tls', 'off'])
    const s3 = vault.file.s3!
    const peer = peerOf(new URL(s3.endpoint).host, s3, async () => void (await vault.stop()))
    site = new ArchiveSite(peer, machine.path('master.key'))
    await site.add(one)
    await one.ok('archive run --wait')
    // After a kill, the next archiver would wait for the lease of this one.
    await one.stop()
    await expectArchived('restored', cliPath)
  })

  it('adds a point to that archive, which the release restores', async () => {
    one.build = cliPath
    await one.start()
    await server.put('archived')
    await one.ok('archive run --wait')
    await expectArchived('restored-by-release', server.release.cli)
  })

  it('restores a backup and a journal that the release wrote', async () => {
    await server.returnToSaved()
    expect(await server.restoreWith(cliPath)).to.match(replayed)
    await server.expectServing('restored', 5)
  })

  it('writes a backup and a journal that the release restores', async () => {
    // The first backup of the restored history comes before the put.
    await untilJournaled(one)
    await server.put('journaled-again')
    await untilJournaled(one)
    await one.kill()
    expect(await server.restoreWith(server.release.cli)).to.match(replayed)
    await server.expectServing('restored-by-release', 5)
  })

  it('upgrades to the newest version, and then asks for the export of a key that the release has rotated', async () => {
    await one.ok(`master-key rotate ${machine.path('rotated.key')}`)
    await switchTo(one, cliPath)
    expect((await one.cli('status')).stdout).not.to.include('MASTER_KEY_NOT_EXPORTED')
    await raiseVersion(one)
    await server.expectServing('upgraded', newestVersion)
    expect((await one.cli('status')).stdout).to.include('MASTER_KEY_NOT_EXPORTED')
  })
})
