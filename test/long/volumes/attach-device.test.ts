/**
 * `volume attach` gives a device in a guest with Debian's kernel, systemd and udev. The server runs on the host.
 * No package is installed, so the command also installs its units.
 */

import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { VolumeEntry } from '../../../src/sdk/api/volume-types.ts'
import { assemble } from '../../../tools/package/tree.ts'
import { crash, systemPrograms } from '../../support/nbd-programs/gateways.ts'
import {
  addPrograms,
  findGuestFiles,
  type GuestFiles,
  guestNeeds,
  makeDisk,
  reachHost,
  startGuest,
} from '../../support/nbd-programs/guest.ts'
import { debianNeeds } from '../../support/package/debian.ts'
import { nodeDirectory } from '../../support/package/packages.ts'
import { type Running, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

const { TEST_DEBIAN_ROOT: debianRoot = '', TEST_GUEST_ROOT: unpacked = '/' } = process.env
const fstabLine = /^\/dev\/holdfast\/vm1 .*$/m.exec(readFileSync('docs/VOLUMES.md', 'utf8'))?.[0]

/** It ends with a mounted filesystem and an unsynced file. */
const firstBoot = `
device=$(holdfast volume attach vm1 --key /opt/hv1 --allow-deadlock --boot)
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
until mountpoint -q /srv/vm1; do sleep 1; done
for name in before unsynced; do cmp /opt/seed /srv/vm1/$name; done
umount /srv/vm1
holdfast volume detach vm1
[ -z "$(find /dev/holdfast /run/holdfast-attached /etc/systemd/system/*.wants -name '*vm1*' -o -name 'nbd*')" ]
[ -z "$(pgrep qemu-nbd)" ]
`

/** The root is on /dev/vda, and /opt on /dev/vdb. */
const handOver = `
mount /dev/vda /mnt; mount /dev/vdb /mnt/opt
for folder in /mnt/opt/system/lib /mnt/opt/system/usr/lib; do cp -a $folder/. /mnt/usr/lib/; done
cp -a /mnt/opt/system/usr/bin/. /mnt/usr/bin/
ln -sf /opt/tree/bin/holdfast /mnt/usr/local/bin/holdfast
cd /mnt/etc/systemd/system
for unit in getty.target timers.target keepalived.service smartmontools.service e2scrub_reap.service systemd-udev-trigger.service; do ln -sf /dev/null $unit; done
cat >job.service <<END
[Unit]
Before=network-online.target
[Service]
Type=forking
ExecStart=/bin/sh /opt/job
END
ln -sf ../job.service multi-user.target.wants/
echo /mnt >/next-root
`
const job = `
exec >/dev/ttyS0 2>&1
${reachHost}
[ -e /srv/vm1 ] && script=second || script=first
(
  if sh -ex /opt/$script; then echo 'guest: done'; else echo 'guest: failed'; journalctl --no-pager -n 40; fi
  systemctl --no-block poweroff
) &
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
    assemble(join(opt, 'tree'), nodeDirectory)
    await addPrograms(join(opt, 'system'), { programs: ['qemu-nbd'] })
    cpSync(join(unpacked, 'bin/udevadm'), join(opt, 'system/usr/bin/udevadm'))
    cpSync(join(unpacked, 'lib/systemd'), join(opt, 'system/usr/lib/systemd'), {
      recursive: true,
      verbatimSymlinks: true,
      filter: (path) => !/\.(service|socket|timer|target)$/.test(path) || path.includes('udev'),
    })
    const seed = Buffer.alloc(2 ** 21, 'a pattern of odd length')
    for (const [name, content] of Object.entries({ job, first: firstBoot, second: secondBoot, seed }))
      writeFileSync(join(opt, name), content)
    const disks = await Promise.all([makeDisk(`${opt}-root`, 1, debianRoot), makeDisk(`${opt}-image`, 1, opt)])
    for (const boot of ['first', 'second']) {
      const plan = { script: handOver, disks, memoryMiB: 1024, hasNetwork: true }
      const guest = await startGuest(files as GuestFiles, machines.path(boot), plan)
      guests.push(guest)
      await until(`the ${boot} boot ends`, () => guest.child.exitCode !== null, 400_000)
      expect(guest.output(), guest.output()).to.include('guest: done')
      const { attachment } = JSON.parse(await server.ok('volume info vm1 --json')) as VolumeEntry
      expect(attachment).to.equal(null)
    }
  })
})
