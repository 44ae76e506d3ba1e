/** The kernel's NBD client and ext4 write to a session, while its gateway is killed. */

import { TestCluster } from '../support/cluster.ts'
import { crash, systemPrograms } from '../support/nbd-programs/gateways.ts'
import { findGuestFiles, type GuestFiles, guestNeeds } from '../support/nbd-programs/guest.ts'
import {
  createFilesystem,
  expectVolume,
  guestPrograms,
  SessionMachine,
} from '../support/nbd-programs/session-machine.ts'
import { syncedFiles, untilMoreSynced } from '../support/nbd-programs/synced-files.ts'
import { requires } from '../support/requires.ts'

const files = await findGuestFiles()

requires(systemPrograms(...guestPrograms), guestNeeds(files)).describe('real processes: ext4 on a device', () => {
  let cluster: TestCluster | undefined
  let machine: SessionMachine | undefined

  after(async () => {
    await machine?.powerOff()
    await cluster?.stop()
  })

  it('sees no error and keeps every synced file when the gateway is killed', async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 1 })
    machine = new SessionMachine(cluster)
    await Promise.all([createFilesystem(cluster, 'disk'), machine.startGateway()])
    const guest = await machine.startWriter(files as GuestFiles, 'disk', 'kernel')
    await untilMoreSynced(guest, 1)
    for (let kill = 0; kill < 3; kill++) {
      await machine.crashWithUnflushedWrites()
      await untilMoreSynced(guest, 2)
    }
    await crash(guest)
    await machine.sessions.end('disk')
    await expectVolume(cluster, 'disk', syncedFiles(guest))
  })
})
