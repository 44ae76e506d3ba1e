/** The changes of a head by which a session gets, shares and leaves a volume. */

import type { Attachment, Head, SessionName } from '../../../core/volume/records.ts'
import { quote } from '../../../model/names.ts'
import type { VolumeRecords } from '../heads.ts'
import type { Death, Spool } from './spool.ts'

export type Role = 'holder' | 'standby'

/** Below cluster version 7 a head has no field for a session, so the writer's token starts with its id. */
export function isHolder({ attachment, writer }: Head, id: string): boolean {
  return (
    attachment !== null && (attachment.session === undefined ? writer.startsWith(id) : attachment.session.id === id)
  )
}

/** What the records say of a session, or why it cannot go on. */
export function roleOf(records: VolumeRecords | undefined, { state, isEmpty, isTaken }: Spool): Role | Death {
  if (isTaken) return { reason: 'was taken over by another process on this machine', hasLoss: !isEmpty }
  if (records?.head.id !== state.volumeId || records.head.state !== 'ready') {
    return { reason: 'was deleted', hasLoss: !isEmpty }
  }
  const { attachment, readOnly } = records.head
  if (readOnly) return 'holder'
  const restored = { reason: 'was restored to an earlier state', hasLoss: true }
  if (records.fence.commits < state.commits || records.head.size < state.size) return restored
  if (isHolder(records.head, state.id)) return 'holder'
  // A session empties its spool before it hands the volume over.
  if (attachment?.standby?.id === state.id) return isEmpty ? 'standby' : restored
  return { reason: `was taken over${attachment ? ` by ${quote(attachment.client)}` : ''}`, hasLoss: !isEmpty }
}

export function newStandby({ id, machine }: SessionName): NonNullable<Attachment['standby']> {
  return { id, machine, beats: 0, isAsking: false }
}

/** Lets the two sessions of a migration change places. `writer` is a new token, which fences the holder. */
export function swapped(attachment: Attachment | null, writer: string): Partial<Head> | undefined {
  if (attachment?.session === undefined || attachment.standby === undefined) return undefined
  const { id, machine } = attachment.standby
  const session = { id, machine, isClean: true }
  return { writer, attachment: { ...attachment, client: machine, session, standby: newStandby(attachment.session) } }
}

/** Removes the session `id`. The other session of a migration gets the volume, unless writes that it relies on are lost. */
export function without(head: Head, id: string, hasLoss: boolean, writer: string): Partial<Head> | undefined {
  const { attachment } = head
  if (attachment === null) return undefined
  const { standby, ...alone } = attachment
  if (standby?.id === id) return { attachment: alone }
  if (!isHolder(head, id)) return undefined
  if (hasLoss) return { writer, attachment: null }
  // The writer stays, so that it can free space.
  if (standby === undefined) return { attachment: null }
  return {
    writer,
    attachment: { ...alone, client: standby.machine, session: { id: standby.id, machine: standby.machine } },
  }
}
