/**
 * Debian machines that boot a real systemd in systemd-nspawn, on a switch that leads nowhere else. Each has its own overlay
 * of the root in TEST_DEBIAN_ROOT, which tools/package/debian-root.sh makes.
 *
 * A container runs inside a machine of ../endpoint/network.ts, so its processes and mounts end with the test process.
 */

import { execFile, execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync } from 'node:fs'
import { copyFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { childrenOf } from '../../../bench/lib/usage.ts'
import { hasNamespaces, type Machine, Network, type Program } from '../endpoint/network.ts'
import type { Requirement } from '../requires.ts'
import { packageNeeds } from './packages.ts'

const debianRoot = process.env['TEST_DEBIAN_ROOT'] ?? '/nonexistent'
const cgroups = ['/sys/fs/cgroup', '/sys/fs/cgroup/unified'].find((path) => existsSync(`${path}/cgroup.controllers`))
const env = {
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  HOME: '/root',
  NO_COLOR: '1',
  DEBIAN_FRONTEND: 'noninteractive',
}

export const debianNeeds: readonly Requirement[] = [
  ...packageNeeds,
  'systemd-nspawn',
  {
    namespaces: hasNamespaces(),
    'cgroup version 2': cgroups !== undefined,
    TEST_DEBIAN_ROOT: existsSync(`${debianRoot}/lib/systemd/systemd`),
  },
]

export interface Outcome {
  readonly code: number
  readonly stdout: string
  /** Both stdout and stderr. */
  readonly output: string
}

function systemdBelow(pid: number): number | undefined {
  try {
    if (readFileSync(`/proc/${pid}/comm`, 'utf8') === 'systemd\n') return pid
    return childrenOf(pid).map(systemdBelow).find(Boolean)
  } catch {
    // The process has ended meanwhile.
    return undefined
  }
}

export class Debian {
  /** Has the same network, and the programs of the host. */
  readonly machine: Machine
  readonly address: string
  readonly #root: string
  readonly #cgroup: string
  #nspawn: Program | undefined
  #systemd: number | undefined

  constructor(machine: Machine, address: string, root: string, cgroup: string) {
    this.machine = machine
    this.address = address
    this.#root = root
    this.#cgroup = cgroup
  }

  get #pid(): number {
    if (this.#systemd === undefined || this.#nspawn?.isRunning !== true) {
      throw new Error(`${this.machine.name} is off:\n${this.#nspawn?.output}`)
    }
    return this.#systemd
  }

  /** Where the test finds a file of this machine. An absolute link on the way would lead to the host. */
  path(inside: string): string {
    return `/proc/${this.#pid}/root${inside}`
  }

  /** Runs a shell script as root, until a command fails. */
  async attempt(script: string): Promise<Outcome> {
    const args = ['--target', String(this.#pid), '--mount', '--uts', '--ipc', '--net', '--pid', '--cgroup', '--root']
    return await new Promise((done) => {
      execFile('nsenter', [...args, 'sh', '-ec', `cd; ${script}`], { env }, (error, stdout, stderr) =>
        done({ code: error === null ? 0 : Number(error.code) || 1, stdout, output: stdout + stderr }),
      ).stdin?.end()
    })
  }

  /** Returns the script's stdout, and rejects if it fails. With `patienceMs`, a script that fails is repeated. */
  async run(script: string, patienceMs = 0): Promise<string> {
    for (const deadline = performance.now() + patienceMs; ; await sleep(1000)) {
      const { code, stdout, output } = await this.attempt(script)
      if (code === 0) return stdout
      if (performance.now() < deadline) continue
      const journal = await this.attempt("journalctl --no-pager -n 30 -u 'holdfast-*'")
      throw new Error(`${this.machine.name}: exit code ${code} of: ${script}\n${output}\n${journal.output}`)
    }
  }

  /** Copies a file of the host into root's home, where scripts start. Returns its path there. */
  async upload(file: string): Promise<string> {
    const inside = `/root/${basename(file)}`
    await copyFile(file, this.path(inside))
    return inside
  }

  /** Returns what apt printed. */
  async install(deb: string): Promise<string> {
    return await this.run(`apt-get install -y --reinstall --allow-downgrades ${await this.upload(deb)} 2>&1`)
  }

  async boot(): Promise<void> {
    const script = `
      echo $$ >"$1/cgroup.procs"
      ip -4 address flush dev eth0; ip address add ${this.address}/24 dev eth0
      SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn --boot --directory "$0" --machine ${this.machine.name} \
        --register=no --keep-unit --network-namespace-path=/proc/1/ns/net --resolv-conf=off --timezone=off \
        --capability=CAP_NET_ADMIN,CAP_IPC_LOCK --link-journal=no --console=read-only --rlimit=NOFILE=1024:$(ulimit -Hn)`
    const nspawn = this.machine.spawn(['sh', '-ec', script, this.#root, this.#cgroup])
    this.#nspawn = nspawn
    while (nspawn.isRunning && (this.#systemd = systemdBelow(nspawn.child.pid!)) === undefined) await sleep(100)
    await this.run('systemctl is-active multi-user.target', 120_000)
  }

  /** An orderly shutdown. `boot` starts the machine again. */
  async shutDown(): Promise<void> {
    // The shutdown may kill the command.
    await this.attempt('systemctl start --no-block poweroff.target')
    await this.#nspawn?.ended
  }

  async reboot(): Promise<void> {
    await this.shutDown()
    await this.boot()
  }
}

export class DebianNetwork {
  readonly network: Network
  readonly #folder = mkdtempSync(join(tmpdir(), 'holdfast-debian-'))
  /** Below the test's own, so that its limits apply. Two systemds in one cgroup would stop each other's services. */
  readonly #cgroup = join(/^0::(.*)/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))![1]!, basename(this.#folder))

  private constructor(network: Network) {
    this.network = network
    mkdirSync(`${cgroups}${this.#cgroup}`)
  }

  static async start(): Promise<DebianNetwork> {
    return new DebianNetwork(await Network.start())
  }

  /** Boots a new machine with this host name, and this address in a /24. */
  async boot(name: string, address: string): Promise<Debian> {
    const machine = await this.network.add(name, [address])
    const home = join(this.#folder, name)
    const cgroup = `/sys/fs/cgroup${this.#cgroup}/${name}`
    await machine.run(`
      mkdir '${home}'; cd '${home}'; mkdir -m 755 upper work root
      mount -t overlay -o 'lowerdir=${debianRoot},upperdir=upper,workdir=work' overlay root
      mount --bind ${cgroups} /sys/fs/cgroup; mkdir '${cgroup}'
      echo ${name} >root/etc/hostname
      printf '127.0.0.1 localhost\\n127.0.1.1 ${name}\\n' >root/etc/hosts
      rm -f root/etc/resolv.conf root/var/lib/dbus/machine-id root/var/lib/apt/lists/*_*
      tr -d - </proc/sys/kernel/random/uuid >root/etc/machine-id
      echo force-unsafe-io >root/etc/dpkg/dpkg.cfg.d/tests`)
    const debian = new Debian(machine, address, join(home, 'root'), cgroup)
    await debian.boot()
    return debian
  }

  async stop(): Promise<void> {
    await this.network.stop()
    await rm(this.#folder, { recursive: true, force: true })
    execFileSync('find', [`${cgroups}${this.#cgroup}`, '-type', 'd', '-delete'])
  }
}
