/**
 * A private network for pods: a network namespace for each pod, and one that routes between them. It has no link to the
 * machine. Packets to an address without a pod are dropped without an answer, as most pod networks do.
 */

import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { runCommand } from '../processes.ts'

export const routerAddress = '10.244.255.254'

/** A network namespace. It ends with `close`, or with this process, which holds the other end of its stdin. */
export class Namespace {
  readonly #holder: ChildProcess

  private constructor(holder: ChildProcess) {
    this.#holder = holder
  }

  static async create(): Promise<Namespace> {
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'ip link set lo up && echo up && exec cat'])
    await once(holder.stdout, 'data')
    return new Namespace(holder)
  }

  get pid(): number {
    return this.#holder.pid ?? 0
  }

  /** The arguments of nsenter that run `command` here. */
  enter(...command: string[]): string[] {
    return [`--net=/proc/${this.pid}/ns/net`, ...command]
  }

  shell(script: string): void {
    execFileSync('nsenter', this.enter('sh', '-ec', script), { stdio: 'pipe' })
  }

  /** Runs curl here and returns the body. Throws for any status from 400 on. */
  async curl(...args: string[]): Promise<string> {
    const command = this.enter('curl', '-sS', '--fail-with-body', '--noproxy', '*', '--max-time', '30')
    const { code, output } = await runCommand('nsenter', [...command, ...args])
    if (code !== 0) throw new Error(output)
    return output
  }

  close(): void {
    this.#holder.kill('SIGKILL')
  }
}

export function canCreateNetwork(): boolean {
  const script = 'ip link add name one type veth peer name two && echo 1 >/proc/sys/net/ipv4/ip_forward'
  return spawnSync('unshare', ['--net', '--mount', '--pid', '--fork', 'sh', '-c', script]).status === 0
}

function linkOf(address: string): string {
  return `pod${address.split('.')[3]}`
}

export class PodNetwork {
  /** Probes and clients run here. */
  readonly hub: Namespace
  #addresses = 0

  private constructor(hub: Namespace) {
    this.hub = hub
  }

  static async create(): Promise<PodNetwork> {
    const hub = await Namespace.create()
    hub.shell(`echo 1 >/proc/sys/net/ipv4/ip_forward
      ip address add ${routerAddress}/32 dev lo
      ip route add blackhole 10.244.0.0/16`)
    return new PodNetwork(hub)
  }

  unusedAddress(): string {
    return `10.244.0.${++this.#addresses}`
  }

  /** `subnet` has further addresses that are routed to the new namespace. */
  async attach(address: string, subnet?: string): Promise<Namespace> {
    const pod = await Namespace.create()
    const link = linkOf(address)
    this.hub.shell(`ip link add name ${link} type veth peer name eth0 netns ${pod.pid}
      ip link set ${link} up
      ip route add ${address}/32 dev ${link} src ${routerAddress}`)
    if (subnet !== undefined) this.hub.shell(`ip route add ${subnet} via ${address} dev ${link}`)
    pod.shell(`ip address add ${address}/32 dev eth0
      ip link set eth0 up
      ip route add default via ${routerAddress} dev eth0 onlink`)
    return pod
  }

  detach(address: string): void {
    this.hub.shell(`ip link delete ${linkOf(address)}`)
  }
}
