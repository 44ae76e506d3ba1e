/**
 * The directories, backups, journal and archive of a release of `holdfast server` work with this build, and the release
 * can take over again. The tests run in order. A second server is the archive's store.
 */

import { expect } from 'chai'
import { ArchiveSite } from '../support/archive/site.ts'
import { peerOf } from '../support/peers/peers.ts'
import { cliPath } from '../support/processes.ts'
import type { Release } from '../support/released.ts'
import { untilJournaled } from '../support/server/journal.ts'
import { expectStored, type TestMachine, testMachines } from '../support/server/machines.ts'
import { succeeds } from '../support/server/restore.ts'
import { ReleasedServer } from './released-server.ts'
import { bucket, switchTo } from './servers.ts'

const replayed = /replayed [1-9]\d* later changes/

/** In their order. Before `restored`, the machine returns to its state after `prepare`. */
export const steps = ['switched', 'rolled-back', 'restored', 'restored-by-release'] as const
type Step = (typeof steps)[number]

interface ServerRelease {
  readonly unpack: () => Promise<Release>
  readonly version: number
  /** Uses further features of the release. Only its journal has these changes. */
  readonly prepare?: (one: TestMachine) => Promise<void>
  readonly expectAlso?: (one: TestMachine, step: Step) => Promise<void>
}

/** Declares the tests. After them, the release runs on the returned server. */
export function testServerRelease({ unpack, version, prepare, expectAlso }: ServerRelease): () => ReleasedServer {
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

  async function expectServing(step: Step): Promise<void> {
    await server.expectServing(step, version)
    await expectAlso?.(one, step)
  }

  before(async () => {
    one = machine('one')
    server = await ReleasedServer.create(await unpack(), one)
    // From here on, new objects are only in the journal.
    await one.stop()
    await one.start(['--backup-interval', '1h'])
    await server.put('journaled')
    await prepare?.(one)
    await untilJournaled(one)
    await server.killAndSave()
  })

  after(() => site?.peer.stop())

  it(`opens its directories, and stays at version ${version}`, async () => {
    one.build = cliPath
    await one.start()
    await expectServing('switched')
    await one.ok('fsck --deep')
  })

  it('rolls back to the release', async () => {
    await switchTo(one, server.release.cli)
    await expectServing('rolled-back')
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
    await expectServing('restored')
  })

  it('writes a backup and a journal that the release restores', async () => {
    // The first backup of the restored history comes before the put.
    await untilJournaled(one)
    await server.put('journaled-again')
    await untilJournaled(one)
    await one.kill()
    expect(await server.restoreWith(server.release.cli)).to.match(replayed)
    await expectServing('restored-by-release')
  })

  return () => server
}
