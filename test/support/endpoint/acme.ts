/** An ACME CA (Pebble) and the DNS server of example.com (Knot) on one machine. The CA really checks the challenges. */

import { randomBytes } from 'node:crypto'
import { testAuthority } from '../certificates.ts'
import type { Host } from '../guides/host.ts'
import { until } from '../processes.ts'
import type { Machine } from './network.ts'

const address = '10.0.0.53'
/** certbot takes so short a certificate as due at once, and Holdfast does not yet warn of it. */
const lifetimeSeconds = 20 * 86_400

export interface AcmeService {
  readonly tsigSecret: string
  /** Makes the host trust the CA, resolve the names, and use that CA in place of Let's Encrypt. */
  prepare(host: Host): Promise<void>
}

function startDns(machine: Machine, secret: string, names: Readonly<Record<string, string>>): void {
  const records = Object.entries(names).map(([name, ip]) => `${name}. 1 A ${ip}\n`)
  machine.write(
    '/run/knot/example.com.zone',
    `@ 1 SOA ns ops 1 60 60 60 1\n@ 1 NS ns\nns 1 A ${address}\n${records.join('')}`,
  )
  machine.write(
    '/run/knot/knot.conf',
    `server:
  listen: ${address}@53
database:
  storage: /run/knot
key:
  - id: acme
    algorithm: hmac-sha256
    secret: ${secret}
acl:
  - id: acme
    key: acme
    action: update
zone:
  - domain: example.com
    storage: /run/knot
    acl: acme
`,
  )
  machine.spawn(['knotd', '-c', '/run/knot/knot.conf'])
}

/** `names` gives the address of each DNS name. */
export async function startAcme(machine: Machine, names: Readonly<Record<string, string>>): Promise<AcmeService> {
  await machine.run(`ip address add ${address}/24 dev eth0`)
  const tsigSecret = randomBytes(32).toString('base64')
  startDns(machine, tsigSecret, names)
  const { ca, cert, key } = await (await testAuthority()).issue('gateway', 'acme', { hosts: [address] })
  const pebble = {
    listenAddress: `${address}:14000`,
    managementListenAddress: `${address}:15000`,
    certificate: '/run/pebble/pair',
    privateKey: '/run/pebble/pair',
    httpPort: 80,
    certificateValidityPeriod: lifetimeSeconds,
  }
  for (const [name, text] of Object.entries({ ca, pair: cert + key, config: JSON.stringify({ pebble }) }))
    machine.write(`/run/pebble/${name}`, text)
  const predictable = ['PEBBLE_VA_NOSLEEP=1', 'PEBBLE_WFE_NONCEREJECT=0', 'PEBBLE_AUTHZREUSE=0']
  machine.spawn(['env', ...predictable, 'pebble', '-config', '/run/pebble/config', '-dnsserver', `${address}:53`])
  const fetchRoot = `curl -fsS --retry 3 --retry-connrefused --cacert /run/pebble/ca https://${address}:15000/roots/0`
  const root = await until('the CA answers', () => machine.run(fetchRoot), 40_000)
  const additions = {
    '/etc/ssl/certs/ca-certificates.crt': ca + root,
    '/etc/hosts': Object.entries(names)
      .map(([name, ip]) => `${ip} ${name}`)
      .join('\n'),
    '/etc/letsencrypt/cli.ini': `server = https://${address}:14000/dir\ndns-rfc2136-propagation-seconds = 0`,
  }
  return {
    tsigSecret,
    prepare: async (host) => {
      for (const [path, text] of Object.entries(additions)) await host.run(`sudo tee -a ${path}`, `\n${text}\n`)
    },
  }
}
