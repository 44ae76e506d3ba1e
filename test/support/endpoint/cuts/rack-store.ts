/** A meta node, a storage node and a gateway on each server of a rack, all with default settings. */

import { randomBytes } from 'node:crypto'
import { createWriteStream, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Credentials } from '../../../../src/model/access/security.ts'
import { type TestAuthority, testAuthority } from '../../certificates.ts'
import { cliPath, until } from '../../processes.ts'
import { Balancer, type BalancerKind } from '../balancer.ts'
import type { Program } from '../network.ts'
import { gatewayAddress, nodesAddress, ports, type Rack, servers, storageGroup } from './rack.ts'

/** `atMs` is by `performance.now()`. */
export interface ServerEvent {
  readonly server: number
  readonly atMs: number
}

/** An S3 store that listens on the gateway addresses of a rack. */
export interface RackStore {
  readonly key: Credentials
  readonly readiness: { readonly port: number; readonly path: string }
  readonly elections: readonly ServerEvent[]
  /** When the balancer took a gateway out. */
  readonly removals: readonly ServerEvent[]
  /** Resolves when the store has recovered from a fault. */
  recovered(): Promise<unknown>
}

export interface RackOptions {
  readonly isSecure?: boolean
  readonly balancer?: BalancerKind | undefined
  readonly gatewayFlags?: readonly string[]
  /** A directory for the log of each process. */
  readonly logs?: string | undefined
}

const metaAddresses = servers.map((server) => `${nodesAddress(server)}:${ports.meta}`)
const meta = ['--meta', metaAddresses.join(',')]

function onLine({ child }: Program, handler: (line: string) => void): void {
  for (const input of [child.stdout!, child.stderr!]) createInterface({ input }).on('line', handler)
}

export class HoldfastOnRack implements RackStore {
  key!: Credentials
  readonly readiness = { port: ports.admin, path: '/readyz' }
  readonly elections: ServerEvent[] = []
  readonly removals: ServerEvent[] = []
  readonly #rack: Rack
  readonly #options: RackOptions

  constructor(rack: Rack, options: RackOptions) {
    this.#rack = rack
    this.#options = options
  }

  async start(directory: string): Promise<void> {
    const { balancer, gatewayFlags = [] } = this.#options
    const authority = await testAuthority()
    await this.#writeSecrets(authority)
    for (const server of servers) this.#startNodes(server, directory)
    await this.recovered()
    this.key = JSON.parse(await this.cli('user add app --policy admin')) as Credentials
    const gateways = servers.map((server) => {
      const [id, address] = [`g${server + 1}`, gatewayAddress(server)]
      const flags = ['--id', id, '--listen', `${address}:${ports.s3}`, '--access-log', 'off', '--json', ...gatewayFlags]
      return this.#spawn(address, id, ['s3', ...meta, ...flags, ...this.#clientTls('gateway')])
    })
    await until('the gateways are ready', () => gateways.every(({ output }) => /"ready": ?true/.test(output)))
    if (balancer === undefined) return
    const machine = await this.#rack.add('10.0.0.11')
    await Balancer.start(machine, balancer, await authority.issue('gateway', 's3'))
    for (const program of machine.programs) {
      onLine(program, (line) => {
        const [, number] = /\bg(\d) is (?:down|draining|stopping)/i.exec(line) ?? []
        if (number !== undefined) this.removals.push({ server: Number(number) - 1, atMs: performance.now() })
      })
    }
  }

  /** Runs a command on the first server, and returns its JSON. */
  cli(command: string): Promise<string> {
    const flags = [...meta, ...this.#clientTls('meta'), '--json'].join(' ')
    return this.#rack.at(nodesAddress(0)).run(`'${process.execPath}' '${cliPath}' ${command} ${flags}`)
  }

  recovered(): Promise<unknown> {
    return until('all storage nodes are up', async () => {
      // The exit code reports the health, which takes longer to recover.
      const json = await this.cli('status').catch(({ stdout }: { stdout: string }) => stdout)
      const { nodes } = JSON.parse(json) as { nodes: { health: string }[] }
      return nodes.filter(({ health }) => health === 'up').length === servers.length
    })
  }

  async #writeSecrets(authority: TestAuthority): Promise<void> {
    const masterKey = randomBytes(32).toString('base64')
    for (const server of servers) {
      this.#rack.at(nodesAddress(server)).write('/run/master.key', masterKey, 0o600)
      for (const role of ['meta', 'storage', 'gateway'] as const) {
        const address = role === 'gateway' ? gatewayAddress(server) : nodesAddress(server)
        const { ca, cert, key } = await authority.issue(role, `${role[0]}${server + 1}`, { hosts: [address] })
        const machine = this.#rack.at(address)
        machine.write('/run/ca.pem', ca)
        machine.write(`/run/${role}.pem`, cert)
        machine.write(`/run/${role}.key`, key, 0o600)
      }
    }
  }

  #startNodes(server: number, directory: string): void {
    const address = nodesAddress(server)
    const start = (role: 'meta' | 'storage', dataFlag: string, flags: readonly string[]): Program => {
      const id = `${role[0]}${server + 1}`
      mkdirSync(join(directory, id), { recursive: true })
      const place = ['--listen', `${address}:${ports[role]}`, '--machine', `server${server + 1}`]
      const tls = this.#ifSecure(`--tls-ca /run/ca.pem --tls-cert /run/${role}.pem --tls-key /run/${role}.key`)
      return this.#spawn(address, id, [role, '--id', id, dataFlag, join(directory, id), ...place, ...tls, ...flags])
    }
    const peers = metaAddresses.map((one, index) => `m${index + 1}=${one}`).join(',')
    onLine(start('meta', '--data', ['--peers', peers, '--master-key-file', '/run/master.key']), (line) => {
      if (line.includes('"elected leader"')) this.elections.push({ server, atMs: performance.now() })
    })
    start('storage', '--disk', meta)
  }

  #ifSecure(flags: string): string[] {
    return this.#options.isSecure === true ? flags.split(' ') : []
  }

  #clientTls(role: string): string[] {
    return this.#ifSecure(`--ca /run/ca.pem --cert /run/${role}.pem --cert-key /run/${role}.key`)
  }

  #spawn(address: string, id: string, args: readonly string[]): Program {
    const group = args[0] === 'storage' ? ['setpriv', `--regid=${storageGroup}`, '--keep-groups'] : []
    const program = this.#rack.at(address).spawn([...group, process.execPath, cliPath, ...args])
    const { logs } = this.#options
    if (logs !== undefined) {
      mkdirSync(logs, { recursive: true })
      program.child.stderr!.pipe(createWriteStream(join(logs, `${id}.log`)))
    }
    return program
  }
}
