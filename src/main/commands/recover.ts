/**
 * `holdfast meta recover`: creates a new cluster offline from one surviving directory, after the majority is
 * permanently lost. Without --yes it only reports, so that the operator can compare survivors.
 */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { warn } from '../../cli/context.ts'
import { table } from '../../cli/format.ts'
import { isNodeId } from '../../model/ids.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { KvRepairResult } from '../../ports/kv.ts'
import { createNodeEnv } from '../compose.ts'
import { giveToOwner } from '../node/disk-directory.ts'
import { metaStores } from '../node/meta-stores.ts'
import { presenceAt, checkNoLiveLeader } from './presence.ts'
import { RecoveredSecurity } from './recovered-security.ts'
import {
  inspectMeta,
  repairMeta,
  type RecoverOptions,
  recoveredAccess,
  recoverMeta,
  type SurvivorReport,
} from '../../meta/recovery/recover.ts'

export interface RecoverFlags {
  readonly data?: string
  readonly id?: string
  readonly dropDamaged?: boolean
  readonly masterKeyFile?: string
  readonly yes?: boolean
  readonly json?: boolean
}

function showReport(report: SurvivorReport): string {
  const { node, role, clusterId, clusterIncarnation, lastTerm, lastIndex, committedIndex, membersLost } = report
  const others = membersLost.length > 0 ? membersLost.join(', ') : 'none'
  return table(
    [],
    [
      ['node', `${node} (${role})`],
      ['cluster', `${clusterId}, incarnation ${clusterIncarnation}`],
      ['last entry', `${lastIndex} of term ${lastTerm}; known to be committed up to ${committedIndex}`],
      ['other members', others],
    ],
  )
}

const oneWay = `This cannot be undone, and Holdfast 0.1 cannot read the directory afterwards. Copy it first.`

const meaning = `Recovery creates a new single-node cluster from this directory.
It may lose acknowledged metadata: whatever the other members committed after the last entry above.
If several nodes survive, choose the one whose last entry has the highest term, then the highest index.
The other members can never rejoin: stop them, and add nodes with empty directories afterwards.
Chunks are not touched, and nothing is deleted until "holdfast deletes resume".
${oneWay}`

function nextSteps({ node }: SurvivorReport): string {
  return `Next:
  start ${node} with the flags it had (it leads a cluster of one)
  holdfast status
  holdfast meta add ID=HOST:PORT     # for each further node, started with an empty directory
  holdfast machine remove NAME       # instead, under "holdfast server": for each lost machine, and then join new ones
  holdfast deletes status            # later, when every storage node has reported
  holdfast deletes resume --yes      # permanently deletes the listed chunks`
}

const damageMeaning = `Dropping the records above may lose object names and chunk locations, and may undo recent changes and
deletes. Prefer a backup if you have one. The damaged state is kept beside the new one.
Copy the objects that you need out of the recovered cluster before "holdfast deletes resume": only then is anything deleted.
${oneWay}`

function showDamaged({ damaged, copies }: SurvivorReport): string {
  if (damaged.length === 0) return ''
  const kept = copies.length === 0 ? '' : `\nOriginals kept in: ${copies.join(', ')}`
  return `Damaged and dropped:\n  ${damaged.join('\n  ')}${kept}\n\n`
}

function showDamage({ lost, copy }: KvRepairResult): string {
  const kept = copy === undefined ? '' : `\nOriginal state kept in: ${copy}`
  return `The state is damaged. Dropped:\n  ${lost.join('\n  ')}${kept}\n\n${damageMeaning}\n`
}

/**
 * Shows what would be recovered, or recovers it with `yes`. Throws USAGE, NOT_FOUND, CONDITION_FAILED (also without
 * `yes`), LOCKED while the node runs, CORRUPT, DATA_LOST or UNAUTHENTICATED (wrong master key).
 */
export async function runRecover(flags: RecoverFlags, print: (text: string) => void): Promise<void> {
  const { data, id, dropDamaged = false, yes = false, json = false } = flags
  if (data === undefined || id === undefined) {
    throw new StoreError('USAGE', 'meta recover needs the directory and the name of the survivor: --data DIR --id M')
  }
  if (!isNodeId(id)) throw new StoreError('USAGE', `--id ${quote(id)} is not a node name`)
  const dir = resolve(data)
  if (!existsSync(dir)) throw new StoreError('NOT_FOUND', `recover the metadata: there is no directory ${quote(dir)}`)
  const security = new RecoveredSecurity(flags.masterKeyFile, process.env)
  const { net } = await createNodeEnv({ level: 'error' })
  try {
    const options: RecoverOptions = {
      expect: id,
      dropDamaged,
      checkAccess: (access) => security.check(access),
      presenceAt: (address: string, clusterId: string) => presenceAt(net, address, clusterId),
      checkStorage: (addresses: readonly string[], clusterId: string) =>
        checkNoLiveLeader('recover the metadata', addresses, clusterId, (line) => process.stderr.write(`${line}\n`)),
    }
    await recover(dir, options, security, { dropDamaged, yes, json }, print)
  } finally {
    await giveToOwner(dir)
    await net.close()
  }
}

type Choices = Required<Pick<RecoverFlags, 'dropDamaged' | 'yes' | 'json'>>

async function recover(
  dir: string,
  options: RecoverOptions,
  security: RecoveredSecurity,
  { dropDamaged, yes, json }: Choices,
  print: (text: string) => void,
): Promise<void> {
  const stores = metaStores(dir)
  const damage = dropDamaged ? await repairMeta(stores, options, !yes) : undefined
  const isDamaged = damage !== undefined && damage.lost.length > 0
  if (isDamaged && !json) print(showDamage(damage))
  if (isDamaged && !yes) {
    if (json) print(JSON.stringify({ recovered: false, damage }))
    throw new StoreError('CONDITION_FAILED', 'nothing was changed: give --yes to recover without these records')
  }
  const report = await (yes ? recoverMeta : inspectMeta)(stores, options)
  if (yes) {
    security.note(await recoveredAccess(stores))
    await security.keepMode(dir)
  }
  for (const warning of security.warnings()) warn(process, warning)
  const about = `${showReport(report)}${security.show('the last entry above')}\n\n${showDamaged(report)}`
  if (json) print(JSON.stringify({ recovered: yes, ...report, ...security.fields(), ...(isDamaged ? { damage } : {}) }))
  else if (yes) print(`recovered\n\n${about}${nextSteps(report)}`)
  else print(about + meaning)
  if (!yes) throw new StoreError('CONDITION_FAILED', 'nothing was changed: give --yes to recover from this directory')
}
