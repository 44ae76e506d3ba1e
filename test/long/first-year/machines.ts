/** What the manual leaves to the user: drives, a NAS, installations of earlier releases, and the other stores. */

import { copyFileSync, existsSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { quoted } from '../../../src/drills/schedule.ts'
import type { Host } from '../../support/guides/host.ts'
import { type Site, siteRequirements } from '../../support/guides/site.ts'
import { type OtherStore, startMinioOn } from '../../support/peers/minio-machine.ts'
import { type Release, release040 } from '../../support/released.ts'
import { requires } from '../../support/requires.ts'

export const dataDirectory = '/var/lib/holdfast'
const disks = ['/disks/a', '/disks/b']
const command = '/usr/local/bin/holdfast'
const npmPackage = '/usr/local/lib/node_modules/holdfast'

export function needsDrives(...programs: readonly string[]): ReturnType<typeof requires> {
  const devices = { 'loop devices': existsSync('/dev/loop-control') }
  return requires(...siteRequirements(), 'mkfs.xfs', 'xfs_io', devices, ...programs)
}

/** Formats a new drive and enters it in the machine's fstab. The kernel frees its loop device with the machine. */
export async function insertDrive({ machine }: Host, path: string, size = '32G'): Promise<void> {
  await machine.run(`
    image=$(mktemp /run/drive.XXXXXX)
    truncate --size ${size} $image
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

/** It has two empty drives, the share that all machines mount at /mnt/nas, and this build as an npm package. */
export async function addMachine(site: Site, number: number, driveSize?: string): Promise<Host> {
  const host = await site.add(number, [])
  // As under systemd, later mounts reach the units.
  await host.machine.run(`mkdir -p ${disks.join(' ')}; mount --bind /disks /disks; mount --make-shared /disks`)
  await host.machine.run('mkdir -p /run/test/nas /mnt/nas; mount --bind /run/test/nas /mnt/nas')
  for (const path of disks) {
    await insertDrive(host, path, driveSize)
    await host.machine.run(`mount ${path}`)
  }
  return host
}

/** The share of each drive that is in use, in percent. */
export async function percentsUsed({ machine }: Host): Promise<number[]> {
  return (await machine.run(`df --output=pcent ${disks.join(' ')}`)).match(/\d+/g)!.map(Number)
}

/** Another program's file fills each drive to that share. It takes no memory. */
export async function fillDrives({ machine }: Host, percent: number): Promise<void> {
  await machine.run(`
    for path in ${disks.join(' ')}; do
      set -- $(df --block-size=1 --output=size,used $path | tail -1)
      fallocate --length $(($1 * ${percent} / 100 - $2)) $path/filler
    done`)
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
function npmStandIn(install: string): Readonly<Record<string, string>> {
  const script = `rm -r ${npmPackage}; ${install}; ln -sf ${npmPackage}/bin/holdfast ${command}`
  return { 'npm install -g --ignore-scripts ./holdfast-*.tgz': `sh -ec ${quoted([script])}` }
}

/** A copy, because the server must see that npm replaces its files. The fixture has no scripts, so it gets those of this build. */
export function installOf({ root }: Release): Readonly<Record<string, string>> {
  const checkout = realpathSync('.')
  const starter = `#!/bin/sh\nexec node ${npmPackage}/dist/src/main/cli.js "$@"\n`
  return npmStandIn(`
    cp -R ${quoted([root])} ${npmPackage}; cd ${npmPackage}
    [ -e node_modules ] || ln -s ${quoted([`${checkout}/node_modules`])} .
    cp -R ${quoted([`${checkout}/deploy`])} .
    install -D ${quoted([`${checkout}/bin/holdfast-launch`])} bin/holdfast-launch
    printf %s ${quoted([starter])} >bin/holdfast; chmod 755 bin/holdfast; chmod -R a+rX .`)
}

export function installOfThisBuild(): Readonly<Record<string, string>> {
  return npmStandIn(`ln -s ${quoted([realpathSync('.')])} ${npmPackage}`)
}

/** It runs on the user's own machine. */
export function startMinio({ own }: Site, port: number): Promise<OtherStore> {
  return startMinioOn(own.machine, `${own.address}:${port}`, `/run/minio-${port}`)
}
