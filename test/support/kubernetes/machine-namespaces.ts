/**
 * Namespaces and cgroups in which a kubelet and a container runtime run as root without changing the host. They see the
 * root filesystem, /sys and global sysctls read-only, and only their own cgroups. Their /var/lib and /var/log are in a
 * directory of the test. The network namespace is the caller's.
 */

import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Namespace } from './network.ts'

const controllers = ['cpu', 'cpuacct', 'cpuset', 'memory', 'pids', 'devices', 'freezer', 'blkio', 'name=systemd']

/** The kubelet sets these global sysctls unless they have these values. Files with the values cover them. */
const kubeletSysctls = [
  'vm/overcommit_memory 1',
  'vm/panic_on_oom 0',
  'kernel/panic 10',
  'kernel/panic_on_oops 1',
  'kernel/keys/root_maxkeys 1000000',
  'kernel/keys/root_maxbytes 25000000',
]

function mountPointOf(controller: string): string {
  return `/sys/fs/cgroup/${controller.replace('name=', '')}`
}

/** The directory of this process's cgroup, if the controller has a cgroup v1 hierarchy to itself. */
function ownCgroup(controller: string): string | undefined {
  const lines = existsSync('/proc/self/cgroup') ? readFileSync('/proc/self/cgroup', 'utf8') : ''
  const path = new RegExp(`^\\d+:${controller}:(.*)$`, 'm').exec(lines)?.[1]
  return path === undefined ? undefined : join(mountPointOf(controller), path)
}

/** With cgroup v2, the controllers would have to be enabled in a cgroup of the host. */
export function hasCgroupV1(): boolean {
  return controllers.every((controller) => existsSync(ownCgroup(controller) ?? ''))
}

/** Runs `$0` in the new cgroups `$@`, and removes them afterwards. It does so also when the test's process was killed. */
const inCgroups = `
  (
    set -e
    for group; do
      mkdir "$group"
      for list in cpuset.cpus cpuset.mems; do [ ! -e "$group/$list" ] || cat "$group/../$list" >"$group/$list"; done
      echo 0 >"$group/cgroup.procs"
    done
    exec unshare --mount --propagation private --pid --fork --mount-proc --uts --ipc --cgroup bash --norc -ec "$0"
  )
  find "$@" -depth -type d -exec rmdir {} +`

const isolation = `
  hostname "$NAME"
  mount -t tmpfs tmpfs /run
  mount --bind "$DIRECTORY/lib" /var/lib
  mount --bind "$DIRECTORY/log" /var/log
  mount --bind /dev/null /dev/kmsg

  umount --lazy /sys
  mount -t sysfs sysfs /sys
  mount -o remount,bind,ro /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  ${controllers.map((one) => `mount --mkdir -t cgroup -o ${one} cgroup ${mountPointOf(one)}`).join('\n')}

  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  cover() { file=$(mktemp); echo "$2" >"$file"; mount --bind "$file" "/proc/sys/$1"; }
  ${kubeletSysctls.map((setting) => `cover ${setting}`).join('\n')}

  mount -o remount,bind,ro /
  mount --make-rshared /`

/** Process 1 reaps orphans until its stdin closes. Its end kills every process in the namespaces. */
const waitForEnd = 'cat >/dev/null; exit'

/** Runs `script` as process 1, in `directory`. Returns a function that ends all processes and removes the cgroups. */
export function startInNamespaces(
  name: string,
  directory: string,
  network: Namespace,
  script: string,
): () => Promise<void> {
  for (const folder of ['lib', 'log']) mkdirSync(join(directory, folder), { recursive: true })
  const cgroup = `holdfast-${randomUUID()}`
  const cgroups = controllers.map((controller) => join(ownCgroup(controller) as string, cgroup))
  const log = openSync(join(directory, 'log/init.log'), 'w')
  const init = [isolation, script, waitForEnd].join('\n')
  const holder = spawn('nsenter', network.enter('sh', '-c', inCgroups, init, ...cgroups), {
    cwd: directory,
    env: { PATH: process.env['PATH'], TMPDIR: '/run', NAME: name, DIRECTORY: directory },
    stdio: ['pipe', log, log],
    // Ctrl-C must not reach the shell that removes the cgroups.
    detached: true,
  })
  const ended = once(holder, 'exit')
  return async () => {
    holder.stdin?.destroy()
    await ended
    const left = cgroups.filter((path) => existsSync(path))
    if (left.length > 0) throw new Error(`these cgroups were not removed: ${left.join(' ')}`)
  }
}
