/** A guest with Debian's kernel, systemd and udev, and this build in /opt/tree. No package is installed. */

import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assemble } from '../../../tools/package/tree.ts'
import { nodeDirectory } from '../package/packages.ts'
import type { Running } from '../processes.ts'
import { addPrograms, type GuestFiles, type GuestPlan, makeDisk, reachHost, startGuest } from './guest.ts'

const { TEST_DEBIAN_ROOT: debianRoot = '', TEST_GUEST_ROOT: unpacked = '/' } = process.env

/** The root is on /dev/vda, and /opt on /dev/vdb. Nothing waits for the job, which may shut the guest down. */
function handOver(script: string, hasNetwork: boolean): string {
  return `
mount /dev/vda /mnt; mount /dev/vdb /mnt/opt
[ -e /mnt/opt/job ] || for folder in /mnt/opt/system/lib /mnt/opt/system/usr/lib; do cp -a $folder/. /mnt/usr/lib/; done
cp -a /mnt/opt/system/usr/bin/. /mnt/usr/bin/
ln -sf /opt/tree/bin/holdfast /mnt/usr/local/bin/holdfast
cat >/mnt/opt/job <<'END'
exec >/dev/ttyS0 2>&1
${hasNetwork ? reachHost : ''}
(
  if sh -e /opt/${script}; then echo 'guest: done'; else echo 'guest: failed'; journalctl --no-pager -n 60; fi
  systemctl --no-block poweroff
) &
END
cd /mnt/etc/systemd/system
for unit in getty.target timers.target keepalived.service smartmontools.service e2scrub_reap.service systemd-udev-trigger.service; do ln -sf /dev/null $unit; done
cat >job.service <<END
[Unit]
Before=network-online.target
[Service]
Type=forking
OOMPolicy=continue
ExecStart=/bin/sh /opt/job
END
ln -sf ../job.service multi-user.target.wants/
echo /mnt >/next-root
`
}

/** Makes the guest's disks. Its /opt gets the folder `opt`, with `contents` added by name. */
export async function makeDebianDisks(opt: string, contents: Record<string, string | Buffer>): Promise<string[]> {
  mkdirSync(opt, { recursive: true })
  assemble(join(opt, 'tree'), nodeDirectory)
  await addPrograms(join(opt, 'system'), { programs: ['qemu-nbd'] })
  cpSync(join(unpacked, 'bin/udevadm'), join(opt, 'system/usr/bin/udevadm'))
  cpSync(join(unpacked, 'lib/systemd'), join(opt, 'system/usr/lib/systemd'), {
    recursive: true,
    verbatimSymlinks: true,
    filter: (path) => !/\.(service|socket|timer|target)$/.test(path) || path.includes('udev'),
  })
  for (const [name, content] of Object.entries(contents)) writeFileSync(join(opt, name), content)
  return await Promise.all([makeDisk(`${opt}-root`, 16, debianRoot), makeDisk(`${opt}-image`, 1, opt)])
}

/** `script` names a file of /opt. The guest has the least memory that a device needs. */
export function bootDebian(files: GuestFiles, directory: string, plan: GuestPlan): Promise<Running> {
  const script = handOver(plan.script, plan.hasNetwork === true)
  return startGuest(files, directory, { ...plan, script, memoryMiB: 2048 })
}
