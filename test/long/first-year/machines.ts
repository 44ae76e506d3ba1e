/** What the manual leaves to the user: drives, an installation of release 0.4.0, and the other stores. */

import { copyFileSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { quoted } from '../../../src/drills/schedule.ts'
import type { Host } from '../../support/guides/host.ts'
import type { Site } from '../../support/guides/site.ts'
import { type OtherStore, startMinioOn } from '../../support/peers/minio-machine.ts'
import { release040 } from '../../support/released.ts'

export const dataDirectory = '/var/lib/holdfast'
const disks = ['/disks/a', '/disks/b']
const command = '/usr/local/bin/holdfast'

/** Formats a new drive and enters it in the machine's fstab. The kernel frees its loop device with the machine. */
export async function insertDrive({ machine }: Host, path: string): Promise<void> {
  await machine.run(`
    image=$(mktemp /run/drive.XXXXXX)
    truncate --size 32G $image
    mkfs.xfs -q $image
    touch /etc/fstab
    sed -i '\\| ${path} |d' /etc/fstab
    echo "$image ${path} xfs loop,nofail 0 0" >>/etc/fstab`)
}

/** Every I/O fails from now on. */
export async function breakDrive({ machine }: Host, path: string): Promise<void> {
  // On a bare mount point, xfs_io would hit the filesystem above it.
  await machine.run(`mountpoint -q ${path}; xfs_io -x -c shutdown ${path}`)
}

/** It has two empty drives, and this build as an npm package. */
export async function addMachine(site: Site, number: number): Promise<Host> {
  const host = await site.add(number, [])
  // As under systemd, later mounts reach the units.
  await host.machine.run(`mkdir -p ${disks.join(' ')}; mount --bind /disks /disks; mount --make-shared /disks`)
  for (const path of disks) {
    await insertDrive(host, path)
    await host.machine.run(`mount ${path}`)
  }
  return host
}

/** Follows the manual of 0.4.0, with the first start by the unit. Without `token`, it creates the cluster. */
export async function startRelease040(host: Host, token?: string): Promise<void> {
  const { root, cli } = await release040()
  const role = token === undefined ? '--init' : `--join 10.0.0.1 --token-file ${dataDirectory}/join-token`
  await host.machine.run(`
    chmod o+rx ${quoted([realpathSync(dirname(root))])}
    rm ${command}
    useradd --system --home-dir ${dataDirectory} --shell /usr/sbin/nologin holdfast
    install -d -o holdfast ${dataDirectory} ${disks.join(' ')}
    mkdir /etc/holdfast
    echo 'SERVER_FLAGS=${role} --disk ${disks.join(' ')}' >/etc/holdfast/server.env`)
  writeFileSync(host.outside(command), `#!/bin/sh\nexec node ${quoted([cli])} "$@"\n`, { mode: 0o755 })
  copyFileSync(
    'test/fixtures/holdfast-server-0.4.0.service',
    host.outside('/etc/systemd/system/holdfast-server.service'),
  )
  if (token !== undefined) await host.run(`sudo -u holdfast sh -c 'umask 077; cat >${dataDirectory}/join-token'`, token)
  await host.run('sudo systemctl enable --now holdfast-server')
}

/** Stands in for `npm install -g`, which needs a registry. test/long/install/install.test.ts runs that command. */
export const npmStandIn: Readonly<Record<string, string>> = {
  'npm install -g --ignore-scripts ./holdfast-*.tgz': `ln -sf ../lib/node_modules/holdfast/bin/holdfast ${command}`,
}

/** It runs on the user's own machine. */
export function startMinio({ own }: Site, port: number): Promise<OtherStore> {
  return startMinioOn(own.machine, `${own.address}:${port}`, `/run/minio-${port}`)
}
