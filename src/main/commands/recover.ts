/**
 * `holdfast meta recover`: a new cluster from one survivor's directory, when the majority is gone for good. Offline.
 *
 * Without --yes it only shows what the directory holds and what the step would mean, so that survivors can be compared.
 */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { table } from '../../cli/format.ts'
import { isNodeId } from '../../model/ids.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { KvMended } from '../../ports/kv.ts'
import { createNodeEnv } from '../compose.ts'
import { giveToOwner } from '../node/disk-directory.ts'
import { metaStores } from '../node/meta-stores.ts'
import { presenceAt, refuseServed } from './presence.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import {
  inspectMeta,
  mendMeta,
  type RecoverOptions,
  recoverMeta,
  type SurvivorReport,
} from '../../meta/recovery/recover.ts'

export interface RecoverFlags {
  readonly data?: string
  readonly id?: string
  readonly dropDamaged?: boolean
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

const oneWay = `There is no way back: programs of version 0.1 cannot read the directory afterwards. Copy it first.`

const meaning = `Recovery makes a new cluster of this node alone, out of what its directory holds.
It may lose acknowledged metadata: whatever the other members decided after the last entry above.
Of several survivors take the one with the highest term of the last entry, then the highest entry.
The other members are left behind for good: stop them, and add nodes with empty directories afterwards.
Chunks are not touched, and nothing is deleted until "holdfast deletes resume".
${oneWay}`

function nextSteps({ node }: SurvivorReport): string {
  return `Next:
  start ${node} with the flags it had (it leads a cluster of one)
  holdfast status
  holdfast meta add ID=HOST:PORT     # for each further node, started with an empty directory
  holdfast deletes status            # later, when every storage node has reported
  holdfast deletes resume --yes      # when you need nothing of what it lists: that is then gone for good`
}

const damageMeaning = `With the records above names may be lost, and objects whose chunks nobody knows any more; what was changed or
deleted last may be as it was before. A backup is better, if there is one. The damaged state is kept beside the new one.
In the recovered cluster copy what you need elsewhere before "holdfast deletes resume": only then is anything deleted.
${oneWay}`

function showDamaged({ damaged, copies }: SurvivorReport): string {
  if (damaged.length === 0) return ''
  const kept = copies.length === 0 ? '' : `\nKept as it was: ${copies.join(', ')}`
  return `Damaged, and given up:\n  ${damaged.join('\n  ')}${kept}\n\n`
}

function showDamage({ lost, copy }: KvMended): string {
  const kept = copy === undefined ? '' : `\nThe state as it was: ${copy}`
  return `The state is damaged. Given up:\n  ${lost.join('\n  ')}${kept}\n\n${damageMeaning}\n`
}

/**
 * Shows what would be recovered, or with `yes` does it. Throws USAGE, NOT_FOUND, CONDITION_FAILED (without `yes`, too),
 * LOCKED while the node runs, CORRUPT or DATA_LOST.
 */
export async function runRecover(flags: RecoverFlags, print: (text: string) => void): Promise<void> {
  const { data, id, dropDamaged = false, yes = false, json = false } = flags
  if (data === undefined || id === undefined) {
    throw new StoreError('USAGE', 'meta recover needs the directory and the name of the survivor: --data DIR --id M')
  }
  if (!isNodeId(id)) throw new StoreError('USAGE', `--id ${quote(id)} is not a node name`)
  const dir = resolve(data)
  if (!existsSync(dir)) throw new StoreError('NOT_FOUND', `recover the metadata: there is no directory ${quote(dir)}`)
  const { net } = await createNodeEnv({ level: 'error' })
  try {
    const options = {
      expect: id,
      dropDamaged,
      presenceAt: (address: string, clusterId: string) => presenceAt(net, address, clusterId),
      checkStorage: (addresses: readonly string[], clusterId: string) =>
        refuseServed('recover the metadata', addresses, clusterId, (line) => process.stderr.write(`${line}\n`)),
    }
    await recover(metaStores(dir), options, { dropDamaged, yes, json }, print)
  } finally {
    await giveToOwner(dir)
    await net.close()
  }
}

type Choices = Required<Pick<RecoverFlags, 'dropDamaged' | 'yes' | 'json'>>

async function recover(
  stores: NodeStores,
  options: RecoverOptions,
  { dropDamaged, yes, json }: Choices,
  print: (text: string) => void,
): Promise<void> {
  const damage = dropDamaged ? await mendMeta(stores, options, !yes) : undefined
  const isDamaged = damage !== undefined && damage.lost.length > 0
  if (isDamaged && !json) print(showDamage(damage))
  if (isDamaged && !yes) {
    if (json) print(JSON.stringify({ recovered: false, damage }))
    throw new StoreError('CONDITION_FAILED', 'nothing was changed: give --yes to recover without these records')
  }
  const report = await (yes ? recoverMeta : inspectMeta)(stores, options)
  if (json) print(JSON.stringify({ recovered: yes, ...report, ...(isDamaged ? { damage } : {}) }))
  else if (yes) print(`recovered\n\n${showReport(report)}\n\n${showDamaged(report)}${nextSteps(report)}`)
  else print(`${showReport(report)}\n\n${showDamaged(report)}${meaning}`)
  if (!yes) throw new StoreError('CONDITION_FAILED', 'nothing was changed: give --yes to recover from this directory')
}
