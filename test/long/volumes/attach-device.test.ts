/**
 * `volume attach` gives a device in a guest with Debian's kernel, systemd and udev. The server runs on the host.
 * No package is installed, so the command also installs its units.
 */

import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { VolumeEntry } from '../../../src/sdk/api/volume-types.ts'
import { bootDebian, makeDebianDisks } from '../../support/nbd-programs/debian-guest.ts'
import { crash, systemPrograms } from '../../support/nbd-programs/gateways.ts'
import { findGuestFiles, type GuestFiles, guestNeeds } from '../../support/nbd-programs/guest.ts'
import { debianNeeds } from '../../support/package/debian.ts'
import { type Running, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

const fstabLine = /^\/dev\/holdfast\/vm1 .*$/m.exec(readFileSync('docs/VOLUMES.md', 'utf8'))?.[0]

/** It ends with a mounted filesystem and an unsynced file. */
const firstBoot = `
set -x
device=$(holdfast volume attach vm1 --key /opt/hv1 --boot)
[ "$device" = /dev/holdfast/vm1 ]
[ "$(cat /sys/block/$(basename $(readlink $device))/bdi/max_ratio)" = 1 ]
gateway=$(systemctl show --property MainPID --value holdfast-volumes)
# PF_MEMALLOC_NOIO shows PR_SET_IO_FLUSHER.
for pid in $gateway $(pgrep qemu-nbd); do [ $(($(cut -d ' ' -f 9 /proc/$pid/stat) & 0x80000)) != 0 ]; done
grep -Eq 'CapEff:\\s0+$' /proc/$gateway/status
mkfs.ext4 -q -E lazy_journal_init=1 $device; mkdir /srv/vm1; mount $device /srv/vm1
echo '${fstabLine}' >>/etc/fstab
dd if=/opt/seed of=/srv/vm1/before bs=1M oflag=direct
kill -9 $gateway
sync /srv/vm1/before
holdfast volume detach vm1 2>&1 | grep 'mounted at /srv/vm1'
cp /opt/seed /srv/vm1/unsynced
`
const secondBoot = `
set -x
until mountpoint -q /srv/vm1; do sleep 1; done
for name in before unsynced; do cmp /opt/seed /srv/vm1/$name; done
umount /srv/vm1
holdfast volume detach vm1
[ -z "$(find /dev/holdfast /run/holdfast-attached /etc/systemd/system/*.wants -name '*vm1*' -o -name 'nbd*')" ]
[ -z "$(pgrep qemu-nbd)" ]
`

const files = await findGuestFiles()
const programs = systemPrograms('qemu-system-x86_64', 'qemu-nbd', 'mke2fs')
requires(...debianNeeds, programs, guestNeeds(files)).describe('volume attach on a machine with NBD devices', () => {
  const machines = testMachines()
  const guests: Running[] = []

  after(() => Promise.all(guests.map(crash)))

  it('survives a crash of the gateway and a shutdown, and mounts again at the next boot', async function () {
    this.timeout(900_000)
    const server = machines('alpha')
    const opt = machines.path('opt')
    mkdirSync(opt)
    await server.start(['--init', '--single'])
    await server.ok('volume create vm1 --size 256MiB')
    await server.ok(`user add hv1 --volumes --save ${join(opt, 'hv1')}`)
    const seed = Buffer.alloc(2 ** 21, 'a pattern of odd length')
    const disks = await makeDebianDisks(opt, { first: firstBoot, second: secondBoot, seed })
    for (const boot of ['first', 'second']) {
      const guest = await bootDebian(files as GuestFiles, machines.path(boot), {
        script: boot,
        disks,
        hasNetwork: true,
      })
      guests.push(guest)
      await until(`the ${boot} boot ends`, () => guest.child.exitCode !== null, 400_000).catch((error: Error) =>
        expect.fail(`${error.message}\n${guest.output()}`),
      )
      expect(guest.output(), guest.output()).to.include('guest: done')
      const { attachment } = JSON.parse(await server.ok('volume info vm1 --json')) as VolumeEntry
      expect(attachment).to.equal(null)
    }
  })
})
