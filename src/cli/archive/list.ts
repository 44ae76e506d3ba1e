/** `archive ls`: lists the points, through the cluster or from the store alone. */

import { StoreError } from '../../model/errors.ts'
import type { ArchivePoints } from '../../replication/archive/admin/types.ts'
import { type CommonOptions, environmentOf, parseTime, runWithStore, type Surroundings, warn } from '../context.ts'
import { plural, showBytes, showTime, table } from '../format.ts'
import { readArchiveAccess } from './access.ts'
import { archivesOf, type NameFlag, noDrivers, optionsOf } from './client.ts'
import type { StoreFlags } from './store-flags.ts'

interface ListFlags extends CommonOptions, NameFlag, StoreFlags {
  readonly from?: string
  readonly masterKeyFile?: string
}

function showPoints({ points }: ArchivePoints): string {
  if (points.length === 0) return 'no point'
  const rows = points.map((point) => [
    point.id,
    showTime(point.timeMs),
    point.state,
    String(point.objects),
    showBytes(point.bytes),
    showBytes(point.sentBytes),
    showTime(point.storedMs),
    point.lockedUntilMs === 0 ? '-' : showTime(point.lockedUntilMs),
  ])
  const amounts = ['OBJECTS', 'SIZE', 'SENT']
  return table(['POINT', 'TIME (UTC)', 'STATE', ...amounts, 'STORED', 'LOCKED UNTIL'], rows, amounts)
}

export async function listPoints(surroundings: Surroundings, flags: ListFlags): Promise<void> {
  const { from, masterKeyFile, timeout } = flags
  const show = (list: ArchivePoints): void => {
    surroundings.stdout.write(`${flags.json === true ? JSON.stringify(list) : showPoints(list)}\n`)
    if (list.points.some(({ state }) => state === 'damaged'))
      warn(surroundings, 'the store has lost files of the damaged points, so a restore of one may lack data')
    if (list.unreadable > 0)
      warn(surroundings, `not shown: ${plural(list.unreadable, 'point')} with damage or another master key`)
  }
  if (from !== undefined) {
    const access = readArchiveAccess(from, flags, environmentOf(surroundings))
    const limits = timeout === undefined ? {} : { timeoutMs: parseTime(timeout, '--timeout') }
    return show(await (surroundings.listArchive ?? noDrivers)(access, masterKeyFile, limits))
  }
  if ((masterKeyFile ?? flags.awsProfile ?? flags.remoteCa) !== undefined) {
    throw new StoreError('USAGE', '--master-key-file, --aws-profile and --remote-ca need --from')
  }
  await runWithStore(surroundings, flags, async (run) => show(await archivesOf(run).points(optionsOf(run, flags))))
}
