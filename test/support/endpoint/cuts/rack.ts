/**
 * Three servers and a client, with a firewall between them. Each server has two namespaces, one for its nodes and one for
 * its gateway, so that a gateway can also be cut off from the nodes beside it.
 */

import type { Requirement } from '../../requires.ts'
import { Dialer } from '../client.ts'
import { hasNamespaces, type Machine, Network } from '../network.ts'
import { clientAddress } from '../site.ts'

export const servers = [0, 1, 2] as const
export const ports = { meta: 7400, storage: 7410, s3: 7480, admin: 8480 } as const
/** Storage nodes run with this group id, by which the firewall marks their packets. */
export const storageGroup = 7410
export const nodesAddress = (server: number): string => `10.0.0.${server + 1}`
export const gatewayAddress = (server: number): string => `10.0.0.${server + 21}`

export function rackRequirements(): Requirement[] {
  return ['ip', 'nft', 'unshare', 'nsenter', 'setpriv', { 'permission to create namespaces': hasNamespaces() }]
}

/** Blocks the packets between two groups of addresses in both directions; with `port`, only those of that TCP port. */
export interface Block {
  readonly between: readonly string[]
  readonly and: readonly string[]
  readonly port?: number
  /** Blocks only the packets from `between`: all of them, or those of its storage nodes. */
  readonly only?: 'outgoing' | 'from-storage'
}

export const blockModes = ['drop', 'refuse'] as const
export type BlockMode = (typeof blockModes)[number]

function rulesOf({ between, and, port, only }: Block, mode: BlockMode): string[] {
  const [one, other] = [between, and].map((addresses) => `{ ${addresses.join(', ')} }`)
  const action = mode === 'drop' ? 'drop' : 'tcp flags & rst == 0 reject with tcp reset'
  const matches = port === undefined ? [''] : [`tcp sport ${port}`, `tcp dport ${port}`]
  const outgoing = `ip saddr ${one} ip daddr ${other}${only === 'from-storage' ? ' ip dscp cs1' : ''}`
  return (only === undefined ? [outgoing, `ip saddr ${other} ip daddr ${one}`] : [outgoing]).flatMap((addresses) =>
    matches.map((match) => `${addresses} ${match} ${action}`),
  )
}

export class Rack {
  network!: Network
  dialer!: Dialer
  readonly #machines = new Map<string, Machine>()

  /** Call `stop` also if this fails. */
  async start(): Promise<void> {
    this.network = await Network.start()
    const addresses = [...servers.map(nodesAddress), ...servers.map(gatewayAddress), clientAddress]
    await Promise.all(addresses.map((address) => this.add(address)))
    this.dialer = new Dialer(this.at(clientAddress))
  }

  async add(address: string): Promise<Machine> {
    const machine = await this.network.add(address, [address])
    this.#machines.set(address, machine)
    return machine
  }

  at(address: string): Machine {
    return this.#machines.get(address)!
  }

  get addresses(): string[] {
    return [...this.#machines.keys()]
  }

  /** Replaces all blocks. The receiver drops a packet, because the kernel would tell a sender that drops it. */
  async block(blocks: readonly Block[], mode: BlockMode = 'drop'): Promise<void> {
    const rules = ['type filter hook input priority 0', ...blocks.flatMap((one) => rulesOf(one, mode))].join('; ')
    const mark = `chain output { type filter hook output priority 0; meta skgid ${storageGroup} ip dscp set cs1; }`
    const script = `nft 'add table ip cuts; flush table ip cuts; table ip cuts { ${mark}; chain input { ${rules}; }; }'`
    await Promise.all([...this.#machines.values()].map((machine) => machine.run(script)))
  }

  async stop(): Promise<void> {
    await (this.network as Network | undefined)?.stop()
  }
}
