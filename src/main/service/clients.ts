/** The commands of the services that are clients of the cluster: `s3`, `nbd`, `replicator` and `console`. */

import type { Command } from 'commander'
import type { Surroundings } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import { environmentName } from '../../config/environment.ts'
import type { ConfigOption } from '../../config/options.ts'
import {
  consoleOptions,
  nbdOptions,
  optionsWithVariable,
  replicatorOptions,
  s3Options,
} from '../../config/options/services.ts'
import { type ConfigValues, switchOf } from '../../config/values.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { ConsoleFlags } from '../commands/console-run.ts'
import type { GatewayFlags } from '../gateway/settings.ts'
import type { NbdFlags } from '../nbd/run.ts'
import type { ReplicatorFlags } from '../replicator/run.ts'
import { camelCase, declareService, type Service, type Start } from './command.ts'

/**
 * A variable that names the cluster only displaces the value of the file here. Its own rank among the ways to name a
 * cluster is in find-cluster.ts.
 */
function flagsOf(options: readonly ConfigOption[], values: ConfigValues): object {
  const isClusterVariable = (name: string): boolean =>
    name !== 'machine' && values.places[name] === environmentName(name)
  const entries = options
    .filter(({ name }) => values.byName[name] !== undefined && !isClusterVariable(name))
    .map(({ name, type }) => {
      const value = type === 'flag' ? switchOf(values, name) : values.byName[name]
      return [camelCase(name), name === 'meta' ? String(value) : value]
    })
  return Object.fromEntries(entries)
}

/** A service reports a bad value by its flag. This adds the file, if the value came from there. */
function withPlace(error: unknown, { places }: ConfigValues): unknown {
  if (!isStoreError(error) || error.code !== 'USAGE') return error
  const place = (error.message.match(/(?<=--)[a-z][\w-]*/g) ?? [])
    .map((name) => places[name])
    .find((one) => one?.includes(': '))
  if (place === undefined || error.message.startsWith(place)) return error
  return new StoreError('USAGE', `${place}: ${error.message}`, { cause: error.cause })
}

function clientService<Flags>(
  options: readonly ConfigOption[],
  run: (flags: Flags, start: Start) => Promise<void>,
): Service {
  return {
    options,
    variables: (environment) =>
      Object.fromEntries(optionsWithVariable.map(environmentName).map((name) => [name, environment[name]])),
    run: (start) =>
      run(flagsOf(options, start.values) as Flags, start).catch((error: unknown) => {
        throw withPlace(error, start.values)
      }),
  }
}

function announce(start: Start, fields: object, text: string): void {
  start.ready({ ready: true, ...fields, pid: process.pid }, `${text} (Ctrl-C to stop)`)
}

export const s3Service = clientService<GatewayFlags>(s3Options, async (flags, start) => {
  const [{ runGateway }, { gatewaySettings }] = await Promise.all([
    import('../gateway/run.ts'),
    import('../gateway/settings.ts'),
  ])
  const settings = { ...gatewaySettings(flags, start.environment), ...(start.sharesProcess && { initialWorkers: 0 }) }
  await runGateway(settings, start.stopped, (addresses) =>
    announce(start, addresses, `the S3 gateway is ready at ${addresses.endpoint}`),
  )
})

const nbdService = clientService<NbdFlags>(nbdOptions, async (flags, start) => {
  const { runNbd } = await import('../nbd/run.ts')
  await runNbd(flags, start.environment, start.stopped, (addresses) =>
    announce(start, addresses, `the NBD gateway is ready at ${addresses.uri}`),
  )
})

export const replicatorService = clientService<ReplicatorFlags>(replicatorOptions, async (flags, start) => {
  const { runReplicator } = await import('../replicator/run.ts')
  await runReplicator(flags, start.environment, start.stopped, (ready) =>
    announce(start, ready, `the replicator ${ready.id} is ready`),
  )
})

export const consoleService = clientService<ConsoleFlags>(consoleOptions, async (flags, start) => {
  const { runConsole } = await import('../commands/console-run.ts')
  await runConsole(flags, start, (addresses) => announce(start, addresses, `the console is at ${addresses.url}`))
})

export function addServiceCommands(program: Command, surroundings: Surroundings): void {
  const add = (name: string, service: Service, description: string, ...lines: string[]): void => {
    declareService(program.command(name), { ...service, survivesHangup: true }, surroundings)
      .description(description)
      .addHelpText('after', examples(...lines))
  }
  add(
    's3',
    s3Service,
    'run a stateless S3 gateway',
    'holdfast s3 --listen 127.0.0.1:9000',
    'holdfast s3 --meta m1.example:7400 --listen 0.0.0.0:9000 --workers 4 --domain s3.example --tls-cert s3.crt --tls-key s3.key',
    'holdfast s3 --meta m1.example:7400 --ca ca.crt --cert gateway-g1.crt --cert-key gateway-g1.key',
    'holdfast s3 --config /etc/holdfast/gateway.yaml',
  )
  add(
    'nbd',
    nbdService,
    'export volumes by name over NBD',
    'holdfast nbd',
    'holdfast nbd --socket /run/holdfast/nbd.sock',
    'holdfast nbd --take-over vm1',
    'holdfast nbd --listen 0.0.0.0:10809 --tls-cert nbd.crt --tls-key nbd.key --tls-client-ca clients.crt',
  )
  add(
    'replicator',
    replicatorService,
    "run the cluster's replication rules and webhooks",
    'holdfast replicator',
    'holdfast replicator --meta m1.example:7400 --id r1 --admin-port 0.0.0.0:8470',
  )
  add(
    'console',
    consoleService,
    'serve the web console until Ctrl-C',
    'holdfast console',
    'holdfast console --meta m1.example:7400 --port 8080',
    'holdfast console --ca ca.crt --listen 0.0.0.0 --name console.example --tls-cert web.crt --tls-key web.key',
  )
}
