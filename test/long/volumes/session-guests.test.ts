/** Linux writes ext4 to a session through crashes, lost machines and an outage. Every synced file is compared. */

import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import { TestCluster } from '../../support/cluster.ts'
import { crash, systemPrograms } from '../../support/nbd-programs/gateways.ts'
import { findGuestFiles, type GuestFiles, guestNeeds } from '../../support/nbd-programs/guest.ts'
import {
  createFilesystem,
  expectVolume,
  guestPrograms,
  SessionMachine,
} from '../../support/nbd-programs/session-machine.ts'
import { syncedFiles, untilMoreSynced } from '../../support/nbd-programs/synced-files.ts'
import { type Running, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const outageMs = 5 * 60_000

function describeGuests(files: GuestFiles): void {
  let cluster: TestCluster
  const machines: SessionMachine[] = []

  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 3, zones: 3 })
  })

  afterEach(() => Promise.all(machines.splice(0).map((machine) => machine.powerOff())))
  after(() => cluster?.stop())

  async function newMachine(): Promise<SessionMachine> {
    const machine = new SessionMachine(cluster)
    machines.push(machine)
    await machine.startGateway()
    return machine
  }

  async function newWriter(volume: string, kind: 'kernel' | 'virtio'): Promise<[SessionMachine, Running]> {
    const [machine] = await Promise.all([newMachine(), createFilesystem(cluster, volume)])
    const guest = await machine.startWriter(files, volume, kind)
    await untilMoreSynced(guest, 3)
    return [machine, guest]
  }

  /** `guests` have written in turn, and the last still runs. */
  async function expectKept(machine: SessionMachine, volume: string, ...guests: Running[]): Promise<void> {
    await Promise.all(guests.map(crash))
    await machine.sessions.end(volume)
    await expectVolume(cluster, volume, new Map(guests.flatMap((guest) => [...syncedFiles(guest)])))
  }

  const nodesOf = (...servers: number[]): string[] => servers.flatMap((number) => [`m${number}`, `s${number}`])

  for (const kind of ['kernel', 'virtio'] as const) {
    it(`survives 50 crashes of the gateway under a ${kind} disk`, async () => {
      const [machine, guest] = await newWriter(kind, kind)
      for (let kill = 0; kill < 50; kill++) {
        await machine.crashWithUnflushedWrites()
        await untilMoreSynced(guest, 1)
      }
      await expectKept(machine, kind, guest)
    })

    it(`finds wrong data under a ${kind} disk if the spool keeps nothing`, async () => {
      const volume = `${kind}-control`
      const [machine, guest] = await newWriter(volume, kind)
      for (let kill = 0; kill < 8; kill++) {
        await machine.crashWithUnflushedWrites(() => machine.emptySpool(volume))
        await untilMoreSynced(guest, 1)
      }
      const verdict = await expectKept(machine, volume, guest).then(() => 'all kept', String)
      expect(verdict).to.match(/expected Map.* to deeply equal Map|Filesystem still has errors/s)
    })
  }

  it("survives the loss of each server, and goes on elsewhere after the loss of the writer's machine", async () => {
    const [lost, first] = await newWriter('moved', 'kernel')
    for (const server of [1, 2, 3]) {
      await Promise.all(nodesOf(server).map((id) => cluster.kill(id)))
      await untilMoreSynced(first, 3)
      for (const id of nodesOf(server)) cluster.startNode(id)
      await cluster.untilFull()
    }
    await lost.powerOff()
    const machine = await newMachine()
    const second = await machine.startWriter(files, 'moved', 'virtio')
    await untilMoreSynced(second, 3)
    await expectKept(machine, 'moved', first, second)
  })

  it('gives a replaced writer only errors, also after its successor has detached', async () => {
    const [old, first] = await newWriter('fenced', 'virtio')
    await old.killGateway()
    const machine = await newMachine()
    const second = await machine.startWriter(files, 'fenced', 'virtio')
    await untilMoreSynced(second, 3)
    await crash(second)
    await machine.sessions.end('fenced')
    const synced = syncedFiles(first)
    await old.startGateway()
    await until('the old writer fails', () => first.output().includes('guest: failed'))
    expect(syncedFiles(first)).to.deep.equal(synced)
    await expectKept(machine, 'fenced', first, second)
  })

  it('waits out five minutes without two servers, and a crash of the gateway meanwhile', async function () {
    this.timeout(3 * outageMs)
    const [machine, guest] = await newWriter('outage', 'kernel')
    await Promise.all(nodesOf(1, 2).map((id) => cluster.kill(id)))
    await sleep(outageMs / 2)
    await machine.killGateway()
    await machine.startGateway()
    await sleep(outageMs / 2)
    for (const id of nodesOf(1, 2)) cluster.startNode(id)
    await untilMoreSynced(guest, 3)
    await expectKept(machine, 'outage', guest)
  })
}

const found = await findGuestFiles()
requires(systemPrograms(...guestPrograms), guestNeeds(found)).describe('real processes: guests on sessions', () =>
  describeGuests(found as GuestFiles),
)
