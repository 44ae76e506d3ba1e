/**
 * A machine on which a person can follow a guide: it has its own files, Holdfast is installed, and a user may use sudo.
 *
 * Its root is an overlay of the host's, and keeps every change in memory. Nothing that runs on it changes a file of the host.
 */

import { execFileSync } from 'node:child_process'
import { readFileSync, realpathSync } from 'node:fs'
import { dirname } from 'node:path'
import { quoted } from '../../../src/drills/schedule.ts'
import type { Machine, Program } from '../endpoint/network.ts'
import type { Outcome } from './stand-in-program.ts'

export const home = '/home/reader'
/** The PATH of a unit. */
export const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
export const standInSocket = 'stand-in.socket'
const standIns = ['ssh', 'scp', 'systemctl', 'journalctl']

/** The user's shell keeps the capabilities to change its ids, and no others. That is all that this sudo needs. */
const sudo = `#!/bin/sh
user=root
if [ "$1" = -u ]; then user=$2; shift 2; fi
exec setpriv --reuid="$user" --regid="$user" --init-groups --inh-caps=-all \\
  env -i SUDO_UID=$(id -u) SUDO_GID=$(id -g) PATH=${systemPath} HOLDFAST_CORES=2 HOME="$(getent passwd "$user" | cut -d: -f6)" npm_config_prefix=/usr/local "$@"
`

function ancestorsOf(path: string): string[] {
  return path === '/' ? [] : [path, ...ancestorsOf(dirname(path))]
}

/** The interpreter of a Python virtual environment is a link, which may lead into a private home directory. */
function withInterpreter(program: string): string[] {
  const interpreter = /^#! *(\/\S+)/.exec(readFileSync(program, 'latin1'))?.slice(1) ?? []
  return [program, ...interpreter].map((path) => realpathSync(path))
}

/** `shared` is a directory of the host that holds the socket of the stand-ins. */
function bootScript(name: string, shared: string): string {
  const checkout = realpathSync('.')
  const output = (...command: readonly string[]): string =>
    execFileSync('sh', ['-c', quoted(command)], { encoding: 'utf8' }).trim()
  const needed = [checkout, process.execPath, ...withInterpreter(output('command', '-v', 'aws'))]
  const mountOf = (path: string): string => output('findmnt', '-fno', 'TARGET', '-T', path)
  const mounts = [...new Set(['/', ...needed.map(mountOf)])].sort()
  const standIn = quoted([process.execPath, `${import.meta.dirname}/stand-in-program.js`, `/run/test/${standInSocket}`])
  return `
    hostname ${name}
    mount -t tmpfs -o size=32g,mode=755 changes /run
    mkdir /run/root
    for lower in ${quoted(mounts)}; do
      layer=$(mktemp -d -p /run) && mkdir "$layer/upper" "$layer/work"
      mount -t overlay -o "lowerdir=$lower,upperdir=$layer/upper,workdir=$layer/work" overlay "/run/root$lower"
    done
    cd /run/root
    mount --rbind /dev dev; mount --rbind /sys sys; mount -t proc proc proc; mount -t tmpfs -o mode=755 run run
    mkdir run/test run/host
    mount --bind ${quoted([shared])} run/test
    pivot_root . run/host
    cd /
    umount --lazy /run/host

    # Holdfast tells machines apart by the kernel's boot id.
    cat /proc/sys/kernel/random/uuid >/run/boot_id
    mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
    tr -d - </run/boot_id >/etc/machine-id
    chmod o+x ${quoted(needed.flatMap((path) => ancestorsOf(dirname(path))))} ${quoted([checkout])}
    useradd --create-home --user-group reader
    chmod 750 ${home}
    mkdir -p /usr/local/lib/node_modules /etc/systemd/system
    ln -sfn ${quoted([checkout])} /usr/local/lib/node_modules/holdfast
    cd /usr/local/bin
    rm -f holdfast sudo ${standIns.join(' ')}
    ln -s ../lib/node_modules/holdfast/bin/holdfast .
    [ node -ef ${quoted([process.execPath])} ] || ln -sf ${quoted([process.execPath])} node
    command -v npm | grep -q '^/usr/\\(local/\\)\\?bin/' || ln -sf "$(command -v npm)" npm
    printf %s ${quoted([sudo])} >sudo
    for name in ${standIns.join(' ')}; do printf '#!/bin/sh\\nexec %s %s "$@"\\n' ${quoted([standIn])} $name >$name; done
    chmod 755 sudo ${standIns.join(' ')}`
}

export class Host {
  readonly machine: Machine
  readonly address: string
  /** The value of `N` in its shell. */
  readonly number: number

  private constructor(machine: Machine, address: string, number: number) {
    this.machine = machine
    this.address = address
    this.number = number
  }

  static async boot(machine: Machine, address: string, number: number, shared: string): Promise<Host> {
    await machine.run(bootScript(machine.name, shared))
    return new Host(machine, address, number)
  }

  /** Where the test's process finds a file of this machine. */
  outside(path: string): string {
    return `/proc/${this.machine.pid}/root${path}`
  }

  /** Starts a script in a shell of the user. It ends at the first failure, and its variables last until the next script. */
  start(script: string, input = ''): Program {
    const environment = {
      PATH: `/usr/local/bin:${process.env['PATH']}`,
      HOME: home,
      USER: 'reader',
      N: String(this.number),
      NO_COLOR: '1',
      HOLDFAST_CORES: '2',
      AWS_EC2_METADATA_DISABLED: 'true',
      npm_config_prefix: '/usr/local',
    }
    const keep = `declare -p | grep -Ev '^declare -\\S+ (BASH\\w*|_|[EP]*[UP]ID|SHELLOPTS|SHLVL|PIPESTATUS|FUNCNAME|GROUPS|DIRSTACK|S?RANDOM|SECONDS|LINENO|EPOCH\\w*)\\b'`
    const shell = `cd; [ ! -e .variables ] || . ./.variables; set -e -o pipefail\n${script}\n${keep} >~/.variables.$$; mv ~/.variables.$$ ~/.variables`
    const caps = '+setuid,+setgid'
    const asUser = ['--reuid=reader', '--regid=reader', '--init-groups', `--inh-caps=${caps}`, `--ambient-caps=${caps}`]
    const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`)
    const program = this.machine.spawn(['setpriv', ...asUser, 'env', '-i', ...variables, 'bash', '-c', shell], 'pipe')
    program.child.stdin?.on('error', () => undefined).end(input)
    return program
  }

  async attempt(script: string, input?: string): Promise<Outcome> {
    const { child } = this.start(script, input)
    const outcome = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const)
      child[name]?.on('data', (piece: Buffer) => (outcome[name] += piece.toString()))
    const code = await new Promise<number | null>((done) => child.once('close', done))
    return { code: code ?? 1, ...outcome }
  }

  /** Resolves to stdout. Rejects if a command fails. */
  async run(script: string, input?: string): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(script, input)
    if (code === 0) return stdout
    throw new Error(`exit code ${code} on ${this.machine.name}:\n${script}\n${stdout}${stderr}`)
  }
}
