/** The part of a machine that uses volumes: a gateway with sessions, and guests that write to them. */

import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, truncateSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { gatewaySessions, sessionPaths } from '../../../src/main/nbd/sessions/control.ts'
import type { SessionControl } from '../../../src/model/gateways/volume-sessions.ts'
import type { TestCluster } from '../cluster.ts'
import { type Running, spawnCli, until } from '../processes.ts'
import { crash } from './gateways.ts'
import { type GuestFiles, startGuest } from './guest.ts'
import { expectFiles, makeFilesystem, writeFiles } from './synced-files.ts'

/** `kernel`: the guest's own NBD client and qemu-nbd, as after `volume attach`. `virtio`: QEMU is the client. */
export type DiskKind = 'kernel' | 'virtio'

export const guestPrograms = ['qemu-system-x86_64', 'qemu-nbd', 'mke2fs', 'e2fsck', 'debugfs']
const patience = 'reconnect-delay=31536000'

export async function createFilesystem(cluster: TestCluster, volume: string): Promise<void> {
  const image = join(cluster.directory, `${volume}.empty`)
  await makeFilesystem(image)
  await cluster.ok(['volume', 'import', image, volume, '--replicas', String(Math.min(3, storageCount(cluster)))])
}

function storageCount({ nodes }: TestCluster): number {
  return nodes.filter(({ kind }) => kind === 'storage').length
}

/** The volume must be detached. */
export async function expectVolume(
  cluster: TestCluster,
  volume: string,
  files: ReadonlyMap<string, string>,
): Promise<void> {
  const image = join(cluster.directory, `${volume}.raw`)
  await cluster.ok(['volume', 'export', volume, image])
  await expectFiles(image, files)
}

export class SessionMachine {
  readonly sessions: SessionControl
  readonly #cluster: TestCluster
  readonly #dir: string
  readonly #guests: Running[] = []
  #gateway: Running | undefined
  /** A guest reaches only TCP ports of the host. */
  readonly #port = createServer({ noDelay: true }, (guest) => {
    const gateway = connect(this.socket)
    for (const [from, to] of [[guest, gateway] as const, [gateway, guest] as const])
      from
        .on('error', () => undefined)
        .on('close', () => to.destroy())
        .pipe(to)
  }).unref()

  constructor(cluster: TestCluster) {
    this.#cluster = cluster
    this.#dir = mkdtempSync(join(cluster.directory, 'machine-'))
    this.sessions = gatewaySessions(this.#dir)
  }

  get socket(): string {
    return sessionPaths(this.#dir).nbdSocket
  }

  async startGateway(): Promise<void> {
    this.#gateway = spawnCli(['nbd', '--sessions', this.#dir, '--meta', this.#cluster.meta.join(',')])
    await until('the gateway answers', () => this.sessions.list())
  }

  async killGateway(): Promise<void> {
    if (this.#gateway !== undefined) await crash(this.#gateway)
  }

  /** Kills the gateway while it has answered writes that are not durable, and starts it again. `between` runs while none does. */
  async crashWithUnflushedWrites(between?: () => void): Promise<void> {
    await until('an unflushed write', async () => (await this.sessions.list()).some((one) => one.spooledBytes > 0))
    await this.killGateway()
    between?.()
    await this.startGateway()
  }

  /** Leaves the spool as if no write had been appended. The session then resumes without those writes. */
  emptySpool(volume: string): void {
    const folder = join(sessionPaths(this.#dir).spools, volume)
    const { first, skip } = JSON.parse(readFileSync(join(folder, 'state'), 'utf8'))
    // The dropped bytes must stay, or the gateway notices the loss and fails the session.
    for (const name of readdirSync(folder)) {
      if (name !== 'state') truncateSync(join(folder, name), name === String(first) ? skip : 0)
    }
  }

  /** Begins a session, and boots a guest that writes files to it without end. */
  async startWriter(files: GuestFiles, volume: string, kind: DiskKind): Promise<Running> {
    const { exportName } = await this.sessions.begin(volume)
    if (!this.#port.listening) await once(this.#port.listen(0, '127.0.0.1'), 'listening')
    const { port } = this.#port.address() as AddressInfo
    const mount = (device: string): string => `mount -t ext4 -o errors=remount-ro ${device} /mnt\n${writeFiles}`
    const options = `driver=nbd,host=127.0.0.1,port=${port},export=${exportName},${patience}`
    const plans = {
      kernel: {
        script: `qemu-nbd --connect /dev/nbd0 --cache none --image-opts ${options}\n${mount('/dev/nbd0')}`,
        programs: ['qemu-nbd'],
        hasNetwork: true,
      },
      virtio: {
        script: mount('/dev/vda'),
        disks: [`file=nbd+unix:///${exportName}?socket=${this.socket},file.${patience}`],
      },
    }
    const guest = await startGuest(files, mkdtempSync(`${this.#dir}-guest-`), plans[kind])
    this.#guests.push(guest)
    return guest
  }

  async powerOff(): Promise<void> {
    await Promise.all([...this.#guests.map(crash), this.killGateway()])
    this.#port.close()
  }
}
