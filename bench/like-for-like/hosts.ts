/** Hosts on one bridge, made of Linux namespaces. The benchmark's own process is on that bridge as the client. */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stopAtEnd, endProcess } from '../lib/processes.ts'

export interface Host {
  readonly name: string
  readonly address: string
}

const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const setUp = [
  'mount -t tmpfs run /run',
  'ip link set lo up',
  'ip link add name switch type bridge',
  'ip address add 10.9.0.1/24 dev switch',
  'ip link set switch up',
]
let made = 0

/** Runs this program again with `args`, in namespaces that end with it. Resolves with its exit code. */
export async function runInNamespaces(args: readonly string[]): Promise<number> {
  const command = [process.execPath, ...process.argv.slice(1, 2), ...args]
  const child = spawn('unshare', [...namespaces, 'sh', '-ec', `${setUp.join(';')}; exec "$@"`, 'sh', ...command], {
    stdio: 'inherit',
  })
  stopAtEnd(() => endProcess(child, 'SIGKILL'))
  const [code] = (await once(child, 'exit')) as [number | null]
  return code ?? 1
}

/** Works only within `runInNamespaces`. Elsewhere it finds no bridge, and changes nothing. */
export function addHost(): Host {
  made++
  const [name, address] = [`host${made}`, `10.9.0.${made + 1}`]
  const steps = [
    'link show switch',
    `netns add ${name}`,
    `link add ${name} type veth peer name eth0 netns ${name}`,
    `link set ${name} master switch up`,
    `-n ${name} address add ${address}/24 dev eth0`,
    `-n ${name} link set eth0 up`,
    `-n ${name} link set lo up`,
  ]
  for (const step of steps) execFileSync('ip', step.split(' '))
  return { name, address }
}

/** The host of an endpoint, such as `10.9.0.2:7480`. */
function nameAt(endpoint: string): string {
  return `host${Number(/\.(\d+):/.exec(endpoint)?.[1]) - 1}`
}

/** Limits the link of the host at `endpoint` in both directions. 0 removes the limit. */
export function limitLink(endpoint: string, mbit: number): void {
  const name = nameAt(endpoint)
  const queue = mbit === 0 ? 'pfifo_fast' : `tbf rate ${mbit}mbit burst 256k latency 50ms`
  for (const end of [`qdisc replace dev ${name}`, `-n ${name} qdisc replace dev eth0`])
    execFileSync('tc', `${end} root ${queue}`.split(' '))
}

export function bytesSentBy(endpoint: string): number {
  const shown = execFileSync('ip', ['-n', nameAt(endpoint), '-j', '-s', 'link', 'show', 'eth0'], { encoding: 'utf8' })
  const [link] = JSON.parse(shown) as [{ stats64: { tx: { bytes: number } } }]
  return link.stats64.tx.bytes
}

/** The program and arguments that run `command` on `host`, without a process in between. */
export function on({ name }: Host, command: readonly string[]): [program: string, args: string[]] {
  return ['ip', ['netns', 'exec', name, 'unshare', '--uts', 'sh', '-ec', 'hostname "$0"; exec "$@"', name, ...command]]
}
