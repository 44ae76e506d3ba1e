/**
 * The plain-HTTP set-up of docs/operating/processes.md: a cluster, three gateways, two balancers with a virtual address, and a client.
 * The network is private, so it has the very addresses of the shipped files.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Signer } from '../../../bench/s3/signer.ts'
import type { ClusterFile } from '../../../src/main/local/cluster-file.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import { testAuthority } from '../certificates.ts'
import { cliPath, until } from '../processes.ts'
import { Balancer, type BalancerKind, virtualAddress } from './balancer.ts'
import { Client, Dialer, type Request } from './client.ts'
import { type Machine, Network, type Program } from './network.ts'

export const plainEndpoint = `http://${virtualAddress}:7480`
export const tlsEndpoint = `https://${virtualAddress}`
export const clientAddress = '10.0.0.100'
export const bucket = 'endpoint'
const balancerAddresses = ['10.0.0.11', '10.0.0.12']
const gatewayAddresses = ['10.0.0.21', '10.0.0.22', '10.0.0.23']
const waitMs = 60_000

async function startHoldfast(machine: Machine, args: readonly string[]): Promise<Program> {
  const program = machine.spawn([process.execPath, cliPath, ...args, '--json'])
  await until(`holdfast ${args[0]} is ready`, () => !program.isRunning || /"ready": ?true/.test(program.output))
  if (!program.isRunning) throw new Error(`holdfast ${args[0]} ended: ${program.output}`)
  return program
}

export class Gateway {
  readonly address: string
  program!: Program
  readonly #machine: Machine
  readonly #meta: string

  constructor(machine: Machine, address: string, meta: string) {
    this.address = address
    this.#machine = machine
    this.#meta = meta
  }

  async start(): Promise<void> {
    const flags = ['--trusted-proxy', balancerAddresses.join(','), '--drain-delay', '3s']
    const args = ['s3', '--meta', this.#meta, '--listen', `${this.address}:7480`, ...flags]
    this.program = await startHoldfast(this.#machine, args)
  }

  /** Resolves when the gateway logs another request. */
  async serves(): Promise<void> {
    const lastRequest = (): string | undefined => this.program.output.match(/.*"s3 request".*/g)?.at(-1)
    const before = lastRequest()
    await until(`the gateway ${this.address} gets requests`, () => lastRequest() !== before, waitMs)
  }

  async isListening(): Promise<boolean> {
    return (await this.#machine.run(`ss -Hlnt src ${this.address}:7480`)) !== ''
  }

  /** The connections on which a signed request has arrived that the gateway has not read. A check is shorter. */
  async unreadRequests(): Promise<number> {
    const sockets = await this.#machine.run(`ss -Hnt state established src ${this.address}:7480`)
    return (sockets.match(/^\d+/gm) ?? []).filter((bytes) => Number(bytes) > 200).length
  }

  /** Without its address the gateway is silent, as if its machine had died. */
  async setAddress(change: 'add' | 'del'): Promise<void> {
    await this.#machine.run(`ip address ${change} ${this.address}/24 dev eth0`)
  }
}

export class Site {
  network!: Network
  key!: Credentials
  ca = ''
  gateways: Gateway[] = []
  readonly balancers: Balancer[] = []
  readonly #kind: BalancerKind
  readonly #clients: Client[] = []
  #tls!: { cert: string; key: string }
  #dialer!: Dialer
  #signer!: Signer

  constructor(kind: BalancerKind) {
    this.#kind = kind
  }

  /** `upFlags` go to `holdfast up`. Call `stop` also if this fails. */
  async start(directory: string, upFlags: readonly string[]): Promise<void> {
    this.network = await Network.start()
    // Removing the first address of an interface would remove the others too.
    const servers = await this.network.add('servers', ['10.0.0.20', ...gatewayAddresses])
    this.#dialer = new Dialer(await this.network.add('client', [clientAddress]))
    await startHoldfast(servers, ['up', '--dir', directory, '--console', 'off', ...upFlags])
    const file = JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8')) as ClusterFile
    this.key = { accessKeyId: file.s3!.accessKeyId, secretAccessKey: file.s3!.secretAccessKey }
    this.#signer = new Signer(this.key)
    const meta = file.meta.map(({ address }) => address).join(',')
    this.gateways = gatewayAddresses.map((address) => new Gateway(servers, address, meta))
    await Promise.all(this.gateways.map((gateway) => gateway.start()))

    const { ca, ...tls } = await (await testAuthority()).issue('gateway', 's3', { hosts: [virtualAddress] })
    this.ca = ca
    this.#tls = tls
    await Promise.all(balancerAddresses.map((_, index) => this.startBalancer(index)))
    await this.pair()
    const { status, bytes } = await this.client().send(this.signed({ method: 'PUT', path: `/${bucket}` }))
    if (status !== 200) throw new Error(`creating the bucket answered ${status}: ${bytes.toString()}`)
  }

  /** Boots a new machine in the place of this balancer. */
  async startBalancer(index: number): Promise<void> {
    const machine = await this.network.add(`balancer ${index + 1}`, [balancerAddresses[index]!])
    this.balancers[index] = await Balancer.start(machine, this.#kind, this.#tls)
  }

  /** Waits until exactly one balancer has the address, and the other is ready to take it. */
  pair(): Promise<{ active: Balancer; standby: Balancer }> {
    const find = async (): Promise<{ active: Balancer; standby: Balancer } | undefined> => {
      const standby = this.balancers.find((one) => one.isStandby())
      const active = this.balancers.find((one) => one !== standby)
      if (standby === undefined || active === undefined) return undefined
      return (await active.hasAddress()) && !(await standby.hasAddress()) ? { active, standby } : undefined
    }
    return until('one balancer is active and one is the standby', find, waitMs)
  }

  /** A client with connections of its own. */
  client(endpoint: string = plainEndpoint): Client {
    const client = new Client(this.#dialer, endpoint, endpoint === tlsEndpoint ? this.ca : undefined)
    this.#clients.push(client)
    return client
  }

  /** For `plainEndpoint`, and a path that needs no escaping. */
  signed(request: Request): Request {
    const signature = this.#signer.headers(request.method, new URL(plainEndpoint).host, request.path)
    return { ...request, headers: { ...request.headers, ...signature } }
  }

  /** The bytes that the gateways' machine has received from the network and sent to it. */
  async bytesAtGateways(): Promise<{ in: number; out: number }> {
    const [link] = JSON.parse(await this.network.machines[0]!.run('ip -json -stats link show eth0')) as [
      { stats64: Record<'rx' | 'tx', { bytes: number }> },
    ]
    return { in: link.stats64.rx.bytes, out: link.stats64.tx.bytes }
  }

  /** The end of each program's output, without the access log. */
  logs(): string {
    const tail = ({ output }: Program): string[] =>
      output
        .split('\n')
        .filter((line) => line !== '' && !line.includes('"s3 request"'))
        .slice(-12)
    const machines = (this.network as Network | undefined)?.machines ?? []
    return machines.flatMap(({ name, programs }) => [`== ${name}`, ...programs.flatMap(tail)]).join('\n')
  }

  async stop(): Promise<void> {
    for (const client of this.#clients) client.destroy()
    await (this.network as Network | undefined)?.stop()
  }
}
