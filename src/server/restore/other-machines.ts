/** Tells a restore how far the backups of the other machines reach (docs/RULES.md, history rule 9). */

import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import { addressOf } from '../../model/address.ts'
import { storagePortOffset } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { restoreCommand } from '../../model/history/restore-commands.ts'
import { shortList } from '../../model/short-list.ts'
import type { Env } from '../../ports/env.ts'
import type { NetClient, NetServer } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaCalls, restoreMethods } from '../../wire/methods.ts'
import type { BackupDisk } from '../backups/disk.ts'
import { type BackupPosition, newestFirst } from '../backups/names.ts'
import { doing, surveyDisks } from './survey.ts'

const answerMs = 10_000

export type OtherMachine = Pick<MachineRecord, 'name' | 'host' | 'port'> & Partial<Pick<MachineRecord, 'storageIds'>>

export interface MachineAnswer {
  readonly name: string
  /** Undefined if the machine did not answer. */
  readonly newest: holdfast.v1.NewestBackupReply | undefined
}

/** A storage node answers, because it runs without any metadata. `dir` is its machine's data directory, or empty. */
export function serveNewestBackup(
  server: NetServer,
  { security }: Pick<Env, 'security'>,
  disks: readonly BackupDisk[],
  dir: string,
): void {
  server.unary(restoreMethods.newestBackup, async ({ clusterId }, { tls }) => {
    if (security?.mode() === 'required' && tls?.node?.role !== 'meta') {
      throw new StoreError('UNAUTHENTICATED', 'the call NewestBackup needs the certificate of a meta node')
    }
    const identities = await Promise.all(disks.map((disk) => disk.identity().catch(() => undefined)))
    const { seen, backups, journals } = await surveyDisks(
      disks.filter((_, at) => identities[at]?.clusterId === clusterId),
    )
    const { incarnation = 0, index = 0 } = backups[0] ?? {}
    const { end } = journals.find((one) => one.end.incarnation === incarnation && one.end.index >= index) ?? {}
    return {
      seenIncarnation: seen,
      incarnation,
      index: end?.index ?? index,
      digest: end?.digest ?? 0,
      dataDirectory: dir,
    }
  })
}

/** One answer for each storage node, because each sees only its own disks. Never rejects. */
export function askMachines(
  net: NetClient | undefined,
  clusterId: string,
  machines: readonly OtherMachine[],
): Promise<MachineAnswer[]> {
  const nodes = machines.flatMap(({ name, host, port, storageIds }) =>
    Array.from({ length: storageIds?.length || 1 }, (_, at) => ({
      name,
      address: addressOf(host, port + storagePortOffset + at),
    })),
  )
  return Promise.all(
    nodes.map(async ({ name, address }) => {
      const asked = net?.call(address, restoreMethods.newestBackup, { clusterId }, { timeoutMs: answerMs })
      return { name, newest: await asked?.catch(() => undefined) }
    }),
  )
}

/** True if one of the members leads a history that lacks the reported mark. Never rejects. */
export async function leaderLacks(
  net: NetClient | undefined,
  members: readonly { readonly address: string }[],
  report: holdfast.v1.ReportHistoryRequest.$Properties,
): Promise<boolean> {
  const ask = async (address: string): Promise<boolean> => {
    const reply = await net
      ?.call(address, metaCalls.reportHistory, report, { timeoutMs: answerMs })
      .catch(() => undefined)
    return reply !== undefined && reply.standing !== 'contained'
  }
  return (await Promise.all([...new Set(members.map(({ address }) => address))].map(ask))).includes(true)
}

/** Throws CONDITION_FAILED if another machine has newer metadata. Returns a warning about those that may have. */
export function checkNewest(
  state: BackupPosition & { readonly file: string; readonly applied: { readonly digest: number } },
  answers: readonly MachineAnswer[],
  dir: string | undefined,
): string[] {
  const [best] = answers
    .flatMap(({ name, newest }) => (newest ? [{ name, newest }] : []))
    .sort((a, b) => newestFirst(a.newest, b.newest))
  if (best !== undefined && newestFirst(best.newest, state) < 0 && best.newest.digest !== state.applied.digest) {
    const { name, newest } = best
    const here =
      dir === undefined ? `name ${state.file} as the source` : `run "${restoreCommand(dir, state.file)}" here`
    const lines = [
      `${doing}: the disks of machine ${name} have newer metadata, up to entry ${newest.index}, and these only up to ${state.index}`,
      `Run "${restoreCommand(newest.dataDirectory || 'DIR')}" on machine ${name}`,
      `Only to give up the newer changes, ${here}`,
    ]
    throw new StoreError('CONDITION_FAILED', lines.join('. '))
  }
  const silent = answers.flatMap(({ name, newest }) => (newest === undefined ? [name] : []))
  if (silent.length === 0) return []
  const advice =
    'Start them before any client writes: the status then names any newer backup, and the command that moves to it'
  return [
    `these machines could not be asked, and may have newer metadata: ${shortList([...new Set(silent)])}. ${advice}`,
  ]
}
