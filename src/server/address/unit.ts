/** The server's connection to the privileged unit, deploy/holdfast-address. docs/design/address.md has the protocol. */

import type { AddressEnv, Connection, UnitSocket } from './ports.ts'

const reconnectMs = 1000
/** The unit answers each lease. They are counted, so that a pause of this process is no fault of the unit. */
const unansweredMax = 40

const problems: Readonly<Record<string, string>> = {
  ok: '',
  connecting: '',
  absent: 'the service holdfast-address does not run: run "sudo systemctl start holdfast-address"',
  hung: 'the service holdfast-address does not answer: run "sudo systemctl restart holdfast-address"',
  busy: 'another server on this machine uses the service holdfast-address',
  'no-keepalived': 'keepalived is not installed: run "sudo apt install keepalived"',
  'no-ip': 'the program ip is not installed: run "sudo apt install iproute2"',
  'no-nft': 'nft is not installed, so a handover can fail requests: run "sudo apt install nftables"',
  'no-privileges':
    'the service holdfast-address may not change the network: give its container CAP_NET_ADMIN and CAP_NET_RAW',
  'no-interface': 'its interface on the network of the address is down',
  'in-use': 'the address belongs to this machine or to its router: choose another one',
  'keepalived-failed': 'keepalived has ended: see "journalctl -u holdfast-address"',
}

export interface UnitEvents {
  /** `holds` has changed. */
  onMove(): void
  onClient(connection: Connection): void
  /** `user` describes the host that has the address. It is undefined if none answers. */
  onProbed(user: string | undefined): void
}

function userOf(word: string): string | undefined {
  if (word === 'free') return undefined
  return { local: 'this machine', router: 'a router' }[word] ?? `the host with the hardware address ${word}`
}

export class Unit {
  holds = false
  /** New connections to the address wait. */
  isPaused = false
  readonly #env: Pick<AddressEnv, 'clock' | 'network'>
  readonly #events: UnitEvents
  #socket: UnitSocket | undefined
  #connectedMs = Number.NEGATIVE_INFINITY
  #state = 'connecting'
  #unanswered = 0
  #wanted = ''

  constructor(env: Pick<AddressEnv, 'clock' | 'network'>, events: UnitEvents) {
    this.#env = env
    this.#events = events
  }

  get problem(): string {
    return problems[this.#state] ?? 'the service holdfast-address has a problem: see "journalctl -u holdfast-address"'
  }

  get isUsable(): boolean {
    return this.canPause || this.#state === 'no-nft'
  }

  get isHung(): boolean {
    return this.#state === 'hung'
  }

  get canPause(): boolean {
    return this.#state === 'ok'
  }

  want(address: string, source: string, peers: readonly string[], ports: readonly number[]): void {
    const line = ['want', ports.join(), address, source, ...peers].join(' ')
    if (line !== this.#wanted && this.#send(line)) this.#wanted = line
  }

  /** The priority 0 gives the address up. So does the end of the lease. */
  lease(forMs: number, priority: number, pauses: boolean): void {
    const isSent = this.#send(`lease ${Math.ceil(forMs)} ${priority} ${Number(pauses)}`)
    if (isSent && ++this.#unanswered > unansweredMax) this.#state = 'hung'
  }

  probe(address: string): void {
    this.#send(`probe ${address}`)
  }

  reset(connections: readonly Connection[]): void {
    if (connections.length > 0) this.#send(connections.map((one) => `reset ${one}`).join('\n'))
  }

  /** The unit then stops keepalived. */
  close(): void {
    this.#socket?.close()
  }

  #send(line: string): boolean {
    const nowMs = this.#env.clock.monotonicMs()
    if (this.#socket === undefined && nowMs - this.#connectedMs >= reconnectMs) {
      this.#connectedMs = nowMs
      this.#socket = this.#env.network.connectUnit(
        (received) => this.#receive(received),
        () => this.#closed(),
      )
    }
    this.#socket?.send(line)
    return this.#socket !== undefined
  }

  #closed(): void {
    this.#socket = undefined
    this.#wanted = ''
    this.#setState(false, false, this.#state === 'busy' ? 'busy' : 'absent')
  }

  #receive(line: string): void {
    const [kind, ...words] = line.split(' ')
    if (kind === 'state') this.#setState(words[0] === '1', words[1] === '1', words[2] ?? '')
    if (kind === 'client') this.#events.onClient(words.join(' '))
    if (kind === 'probed') this.#events.onProbed(userOf(words[1] ?? ''))
  }

  #setState(holds: boolean, isPaused: boolean, state: string): void {
    const hasMoved = holds !== this.holds
    this.holds = holds
    this.isPaused = isPaused
    this.#state = state
    this.#unanswered = 0
    if (hasMoved) this.#events.onMove()
  }
}
