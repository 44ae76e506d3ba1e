/** `address`: where clients reach the cluster. */

import type { Command } from 'commander'
import { hostOfUrl, isSameSetting, noEndpoint, setCommand } from '../../model/endpoint/setting.ts'
import { errorTable, StoreError } from '../../model/errors.ts'
import type { EndpointStatus } from '../../sdk/endpoint/types.ts'
import { collect } from '../access/users.ts'
import { type CommonOptions, ExitWith, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, table } from '../format.ts'
import { endpointRows } from './rows.ts'
import { adviseOnVirtualHost } from './virtual-host.ts'

interface SetFlags extends CommonOptions {
  readonly name?: string
  readonly url?: string
  readonly consoleUrl?: string
  readonly trustedProxy?: readonly string[]
  readonly force?: boolean
}

function showEndpoint(status: EndpointStatus): string {
  const rows = endpointRows(status)
  if (rows.length === 0) return 'no address is set: see "holdfast address set --help"'
  const resume = `\nIf the original cluster no longer runs: ${setCommand(status.setting)}`
  return table([], rows) + (status.isSuspended ? resume : '')
}

/** An empty value is refused, because an unset shell variable must not take the address away. */
function valueOf(what: string, text: string | undefined): string | undefined {
  if (text === '') throw new StoreError('USAGE', `${what} is empty: give a value, or "none" to clear it`)
  return text === 'none' ? '' : text
}

function addSetCommand(parent: Command, surroundings: Surroundings): void {
  withCommon(parent.command('set [ip]'))
    .description('set the floating IP address, the DNS name or the URL; other parts stay, and "none" clears one')
    .option('--name <name>', 'DNS name at which clients reach the servers')
    .option('--url <url>', 'URL of S3 behind a proxy (default: https://NAME:7480)')
    .option('--console-url <url>', 'URL of the console behind a proxy (default: https://NAME:7490)')
    .option('--trusted-proxy <cidr,...>', 'believe the X-Forwarded headers of these proxies', collect)
    .option('--force', 'accept an IP address that seems to be in use')
    .addHelpText(
      'after',
      examples(
        'holdfast address set 10.0.0.10 --name s3.example.com',
        'holdfast address set --url https://s3.example.com',
      ),
    )
    .action((ip: string | undefined, flags: SetFlags) => {
      const change = {
        address: valueOf('the IP address', ip),
        name: valueOf('--name', flags.name),
        url: valueOf('--url', flags.url),
        consoleUrl: valueOf('--console-url', flags.consoleUrl),
        trustedProxies: flags.trustedProxy
          ?.flatMap((list) => list.split(','))
          .flatMap((one) => valueOf('--trusted-proxy', one.trim()) || []),
      }
      if (Object.values(change).every((value) => value === undefined))
        throw new StoreError('USAGE', 'give an IP address, --name or --url')
      return runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.endpoint.set(change, { ...run.limits, force: flags.force })
        const { address, name } = status.setting
        const dns = address && name && `\nClients need a DNS record that points ${name} at ${address}.`
        run.result(status, showEndpoint(status) + dns)
        if (change.name || change.url) await adviseOnVirtualHost(run, hostOfUrl(status.url))
        if (change.address && status.holders.length !== 1) throw new ExitWith(errorTable.CONDITION_FAILED.exit)
      })
    })
}

export function addAddressCommands(program: Command, surroundings: Surroundings): void {
  const address = program.command('address').description('give S3 and the console one address or URL')
  addSetCommand(address, surroundings)
  withCommon(address.command('show'))
    .description('show the address, the machine that holds it, and the public URLs')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.endpoint.get(run.limits)
        run.result(status, showEndpoint(status))
      }),
    )
  withCommon(address.command('rm'))
    .description('give up the address, the name and the URLs; clients that use them fail')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const removed = await run.store.admin.endpoint.remove(run.limits)
        const text = `removed the address. To set it again: ${setCommand(removed)}`
        run.result({ removed }, isSameSetting(removed, noEndpoint) ? 'no address was set' : text)
      }),
    )
}
