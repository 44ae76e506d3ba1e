/** Runs a node or service inside this process, from the words that would start it as a child. */

import { Command } from 'commander'
import type { Environment } from '../../config/environment.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { minioOriginsVariable } from '../../model/objects/origins.ts'
import { consoleService, replicatorService, s3Service } from './clients.ts'
import { addFlags, type Service, valuesOf } from './command.ts'
import { metaService, storageService, witnessService } from './nodes.ts'

const nodes: Readonly<Record<string, Service>> = { meta: metaService, witness: witnessService, storage: storageService }
const clients: Readonly<Record<string, Service>> = {
  s3: s3Service,
  replicator: replicatorService,
  console: consoleService,
}

/**
 * Runs `holdfast ARGS` until `stopped`, without output on stdout. A node also takes options from `nodeEnvironment`.
 * Any other service gets its cluster and its identity from `args` alone, and only the limit on origins from a variable.
 */
export async function runEmbedded(
  [name = '', ...words]: readonly string[],
  stopped: Promise<NodeJS.Signals>,
  nodeEnvironment: Environment = process.env,
): Promise<void> {
  const service = nodes[name] ?? clients[name]
  if (service === undefined) throw new StoreError('USAGE', `${quote(name)} cannot run inside another process`)
  const command = addFlags(new Command(name), service)
    .configureOutput({ outputError: () => undefined })
    .exitOverride(({ message }) => {
      throw new StoreError('USAGE', `${name}: ${message.replace(/^error: /, '')}`)
    })
    .parse(words, { from: 'user' })
  const environment = name in nodes ? nodeEnvironment : { [minioOriginsVariable]: process.env[minioOriginsVariable] }
  await service.run({
    values: valuesOf(command, service, environment),
    environment,
    stopped,
    sharesProcess: true,
    ready: () => undefined,
    warn: (warning) =>
      createJsonLog({ level: 'warn', fields: { by: name } }).warn('configuration warning', { warning }),
  })
}
