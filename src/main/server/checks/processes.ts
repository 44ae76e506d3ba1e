/** Gathers the facts and the options that decide the number of a machine's processes. */

import { coresVariable } from '../../../config/environment.ts'
import { loadConfig } from '../../../config/load.ts'
import { s3Options } from '../../../config/options/services.ts'
import { usableResources } from '../../../drivers/system/resources.ts'
import { StoreError } from '../../../model/errors.ts'
import { gatewayWorkersMax } from '../../../model/gateways/gateways.ts'
import { quote } from '../../../model/names.ts'
import { chooseCounts, forcedCounts, type ProcessCounts } from '../../../server/start/process-counts.ts'
import type { Layout } from '../child-arguments.ts'
import { processCountOf, type ServerSettings } from '../settings.ts'
import { freeStoragePorts } from './ports.ts'

function givenCores(environment: NodeJS.ProcessEnv): number | undefined {
  const text = environment[coresVariable]
  if (!text) return undefined
  if (/^[1-9]\d{0,3}$/.test(text)) return Number(text)
  throw new StoreError('USAGE', `${coresVariable}: ${quote(text)} is not a whole number from 1 to 9999`)
}

function workersInFile(file: string | undefined): number | undefined {
  const values = loadConfig(s3Options, { flags: {}, environment: {}, file })
  return values.places['workers'] === undefined ? undefined : processCountOf(values, 'workers', gatewayWorkersMax)
}

/** Throws USAGE. */
export function countsOf(settings: ServerSettings, environment: NodeJS.ProcessEnv): ProcessCounts {
  const { cores, memoryBytes } = usableResources()
  const forced = forcedCounts(settings, workersInFile(settings.s3Config))
  return chooseCounts({ cores: givenCores(environment) ?? cores, memoryBytes, disks: settings.disks.length }, forced)
}

/** For a new machine. A port that only the server's own choice needs must not stop the start. */
export async function withinFreePorts(counts: ProcessCounts, { settings, addresses }: Layout): Promise<ProcessCounts> {
  if (settings.storageProcesses !== undefined) return counts
  const count = await freeStoragePorts(addresses, counts.storage.count)
  return count === counts.storage.count ? counts : { ...counts, storage: { count, reason: 'the next port is taken' } }
}
