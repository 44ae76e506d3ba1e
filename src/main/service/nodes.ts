/** How `meta`, `witness` and `storage` start. */

import { type Environment, unknownVariableWarnings } from '../../config/environment.ts'
import { metaConfig, storageConfig } from '../../config/node-config.ts'
import { securityConfig } from '../../config/node-security.ts'
import { metaOptions, storageOptions } from '../../config/options.ts'
import { file, list, text } from '../../config/options/option.ts'
import { masterKeyVariable } from '../../config/secrets.ts'
import { listOf } from '../../config/values.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import type { SecurityOptions } from '../node/node-env.ts'
import type { Service, Start } from './command.ts'
import { noDisks } from '../../model/disks/changes.ts'

const drillFaults = { ...file('drill-faults', 'the disk faults that a drill injects'), flagOnly: true }
/** `holdfast server` sets these two. */
const knownDisk = { ...list('known-disk', 'DIR', 'disks that have held data, and are waited for'), flagOnly: true }
const knownCluster = { ...text('known-cluster', 'ID', 'the cluster of those disks'), flagOnly: true }
const internalOptions = [drillFaults, knownDisk, knownCluster]

let masterKey: Environment | undefined

/** Takes the master key out of the environment, which a storage node's health command inherits. */
function takeMasterKey(): Environment {
  masterKey ??= { [masterKeyVariable]: process.env[masterKeyVariable] }
  delete process.env[masterKeyVariable]
  return masterKey
}

/** A node's stderr holds only JSON lines. */
function logWarnings(warnings: readonly string[], id?: string): void {
  const log = createJsonLog({ level: 'warn', fields: id === undefined ? {} : { by: id } })
  for (const warning of warnings) log.warn('configuration warning', { warning })
}

function prepare({ values, environment, sharesProcess }: Start): SecurityOptions {
  if (!sharesProcess) logWarnings(unknownVariableWarnings(environment))
  logWarnings(values.warnings, String(values.byName['id']))
  return { config: securityConfig(values), environment: takeMasterKey(), sharesProcess }
}

async function runMeta(start: Start, isWitness: boolean): Promise<void> {
  const security = prepare(start)
  const { runMetaNode } = await import('../node/meta-node.ts')
  await runMetaNode(metaConfig(start.values, isWitness), security, start.stopped)
}

export const metaService: Service = { options: metaOptions, run: (start) => runMeta(start, false) }

export const witnessService: Service = {
  options: metaOptions,
  // They are accepted, so that a witness can share a --config file with the meta nodes.
  hidden: (option) => option.leader === true,
  run: (start) => runMeta(start, true),
}

export const storageService: Service = {
  options: [...storageOptions, ...internalOptions],
  hidden: (option) => internalOptions.some((one) => one === option),
  run: async (start) => {
    const security = prepare(start)
    const { runStorageNode } = await import('../node/storage-node.ts')
    const { values } = start
    const clusterId = values.byName[knownCluster.name]?.toString()
    const paths = values.byName[knownDisk.name] === undefined ? [] : listOf(values, knownDisk.name)
    const config = storageConfig(values)
    const disks = config.disks.filter((path) => clusterId === undefined || path !== noDisks)
    await runStorageNode({ ...config, disks }, security, start.stopped, {
      drillFaults: values.byName[drillFaults.name]?.toString(),
      known: clusterId === undefined ? undefined : { clusterId, paths },
    })
  },
}
