/** A machine that runs keepalived and HAProxy or nginx from the files in deploy/balancer. */

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Requirement } from '../requires.ts'
import { hasNamespaces, type Machine, type Program } from './network.ts'

export const balancerKinds = ['haproxy', 'nginx'] as const
export type BalancerKind = (typeof balancerKinds)[number]

export const virtualAddress = '10.0.0.10'

export function requirementsOf(kind: BalancerKind): Requirement[] {
  const programs = [kind, 'keepalived', 'curl', 'ip', 'ss', 'unshare', 'nsenter', 'setpriv']
  return [...programs, { 'permission to create namespaces': hasNamespaces() }]
}

/** The only change to a shipped file: its paths below /etc and /var move into the machine's own /run. */
function shipped(name: string): string {
  const text = readFileSync(resolve(import.meta.dirname, '../../../../deploy/balancer', name), 'utf8')
  return text.replaceAll(/\/(?:etc|var)\//g, '/run$&')
}

/** What the packages set up. They may be only unpacked, so the machine gets its own users. */
const prepare = `
  mkdir -p /run/haproxy /run/var/log/nginx /run/var/lib/nginx
  install -d -o www-data /run/holdfast-gateways
  for file in passwd group; do
    { cat /etc/$file; sed -En 's/^(nobody|nogroup):/haproxy:/p' /etc/$file; } > /run/$file
    mount --bind /run/$file /etc/$file
  done`
/** nginx makes these directories at its start. Debian's build has them below /var/lib. */
export const temporaryPaths: string = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  .map((name) => `${name}_temp_path /run/var/lib/nginx/${name};`)
  .join(' ')

/** The rights that holdfast-check-gateways.service gives. */
const checkerRights = '--reuid www-data --regid www-data --clear-groups --inh-caps +net_admin --ambient-caps +net_admin'

const commands = {
  checker: ['setpriv', ...checkerRights.split(' '), '/run/check-gateways'],
  haproxy: ['haproxy', '-W', '-db', '-f', '/run/etc/haproxy/haproxy.cfg'],
  nginx: ['nginx', '-e', 'stderr', '-g', 'daemon off; error_log stderr;', '-c', '/run/etc/nginx/nginx.conf'],
  keepalived: ['keepalived', '--dont-fork', '--log-console', '--no-syslog', '-f', '/run/etc/keepalived.conf'],
} as const

export class Balancer {
  readonly machine: Machine
  /** HAProxy or nginx. */
  proxy: Program
  readonly #kind: BalancerKind

  private constructor(machine: Machine, kind: BalancerKind) {
    this.machine = machine
    this.#kind = kind
    if (kind === 'nginx') machine.spawn(commands.checker)
    this.proxy = machine.spawn(commands[kind])
    machine.spawn(commands.keepalived)
  }

  /** With `clusterCa`, it runs the files for `holdfast server`. Without it, it runs those for plain-HTTP gateways. */
  static async start(
    machine: Machine,
    kind: BalancerKind,
    tls: { cert: string; key: string },
    clusterCa?: string,
  ): Promise<Balancer> {
    const name = clusterCa === undefined ? `${kind}-plain` : kind
    if (clusterCa !== undefined) machine.write(`/run/etc/${kind}/holdfast-ca.pem`, clusterCa)
    await machine.run(prepare)
    machine.write('/run/etc/keepalived.conf', shipped('keepalived.conf'))
    if (kind === 'haproxy') {
      machine.write('/run/etc/haproxy/haproxy.cfg', shipped(`${name}.cfg`))
      machine.write('/run/etc/haproxy/s3.pem', `${tls.cert}\n${tls.key}`)
    } else {
      machine.write('/run/etc/nginx/nginx.conf', shipped(`${name}.conf`).replace('\nhttp {', `$& ${temporaryPaths}`))
      machine.write('/run/etc/nginx/s3.crt', tls.cert)
      machine.write('/run/etc/nginx/s3.key', tls.key)
      machine.write('/run/check-gateways', shipped('check-gateways'), 0o755)
    }
    return new Balancer(machine, kind)
  }

  async restartProxy(): Promise<void> {
    await this.proxy.ended
    this.proxy = this.machine.spawn(commands[this.#kind])
  }

  async hasAddress(): Promise<boolean> {
    return (await this.machine.run(`ip -o address show to ${virtualAddress}`)) !== ''
  }

  log(): string {
    return this.machine.programs.map(({ output }) => output).join('')
  }

  /** Whether keepalived would take the address over. */
  isStandby(): boolean {
    return (
      this.log()
        .match(/(?<=Entering )\w+(?= STATE)/g)
        ?.at(-1) === 'BACKUP'
    )
  }
}
