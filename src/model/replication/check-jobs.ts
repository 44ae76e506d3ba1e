/** Validates jobs and their progress, in the SDK for a quick answer and on the leader. Throws INVALID_ARGUMENT. */

import { utf8Length } from '../../base/bytes.ts'
import { StoreError } from '../errors.ts'
import { checkBucketName, keyBytesMax, quote } from '../names.ts'
import {
  flowDirections,
  flowPhases,
  type FlowProgress,
  type Job,
  jobKinds,
  jobLimits,
  type JobName,
  type JobNote,
  type NoteKind,
  noteKinds,
  type NoteName,
} from './jobs.ts'

/** A value from an untyped caller or from the wire. */
type Unchecked<T> = { readonly [Field in keyof T]?: unknown } | null | undefined

export type JobDefinition = Pick<Job, 'kind' | 'name' | 'bucket' | 'target' | 'spec' | 'state' | 'flows'>

export interface CheckedSave {
  readonly state: string | undefined
  readonly flows: readonly FlowProgress[] | undefined
  readonly addNotes: readonly JobNote[]
  readonly removeNotes: readonly NoteName[]
}

export const jobWaitMsMax: number = 10 * 60_000
const nameBytesMax = 512
const targetBytesMax = 2048
const versionIdBytesMax = 128
const flowsMax = 4

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

/** The message never shows the value, which may be a secret. */
export function checkedText(value: unknown, what: string, bytesMax: number = jobLimits.textBytesMax): string {
  if (typeof value !== 'string' || !value.isWellFormed()) invalid(`${what} is not text: give valid Unicode`)
  const bytes = utf8Length(value)
  if (bytes > bytesMax) invalid(`${what} is ${bytes} bytes long: use at most ${bytesMax}`)
  return value
}

export function optionalText(value: unknown, what: string): string | undefined {
  return value === undefined || value === null ? undefined : checkedText(value, what)
}

export function checkedCount(value: unknown, what: string, max: number = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 && value <= max) return value
  return invalid(`${what} is out of range: give a whole number from 0 to ${max}`)
}

function checkedChoice<Name extends string>(value: unknown, what: string, names: readonly Name[]): Name {
  return names.find((name) => name === value) ?? invalid(`${what} is unknown: use ${names.join(', ')}`)
}

function checkedList<T>(value: unknown, what: string, max: number, check: (item: never) => T): T[] {
  if (!Array.isArray(value)) invalid(`${what} are not a list: give an array`)
  if (value.length > max) invalid(`${what} are too many: give at most ${max}, not ${value.length}`)
  return (value as never[]).map(check)
}

/** For text that status and logs show. */
function checkedLine(value: unknown, what: string, bytesMax: number): string {
  const line = checkedText(value, what, bytesMax)
  if (/\p{Cc}/u.test(line)) invalid(`${what} has a control character: remove it`)
  return line
}

/** A message often quotes a remote server, so it is made one short line instead of being refused. */
function cutLine(value: unknown, what: string): string {
  if (typeof value !== 'string') invalid(`${what} is not text: give a string`)
  let line = ''
  let bytes = 0
  for (const character of value.slice(0, jobLimits.noteBytesMax).toWellFormed()) {
    bytes += utf8Length(character)
    if (bytes > jobLimits.noteBytesMax) break
    line += character
  }
  return line.replaceAll(/\p{Cc}/gu, ' ')
}

export function checkedJobName(given: Unchecked<JobName>): JobName {
  const kind = checkedChoice(given?.kind, 'the kind of the job', jobKinds)
  const name = checkedLine(given?.name, 'the name of the job', nameBytesMax)
  if (name === '') invalid('the name of the job is empty: give one')
  return { kind, name }
}

export function checkedTarget(given: unknown): string {
  return checkedLine(given, 'the target', targetBytesMax)
}

export function checkedHolder(given: unknown): string {
  const holder = checkedLine(given, 'the holder', nameBytesMax)
  if (holder === '') invalid('the holder is empty: give a name that no other replicator uses')
  return holder
}

export function checkedNoteKind(kind: unknown): NoteKind {
  return checkedChoice(kind, 'the kind of the note', noteKinds)
}

function checkedFlow(flow: Unchecked<FlowProgress>): FlowProgress {
  return {
    direction: checkedChoice(flow?.direction, 'the direction of the flow', flowDirections),
    phase: checkedChoice(flow?.phase, 'the phase of the flow', flowPhases),
    cursor: checkedText(flow?.cursor, 'the cursor', jobLimits.noteBytesMax),
    completeToMs: checkedCount(flow?.completeToMs, 'completeToMs'),
    copyObjects: checkedCount(flow?.copyObjects, 'copyObjects'),
    copyBytes: checkedCount(flow?.copyBytes, 'copyBytes'),
    feedChanges: checkedCount(flow?.feedChanges, 'feedChanges'),
    feedBytes: checkedCount(flow?.feedBytes, 'feedBytes'),
    error: cutLine(flow?.error, 'the error of the flow'),
  }
}

function checkedNoteName(note: Unchecked<NoteName>): NoteName {
  const key = checkedText(note?.key, 'the key of the note', keyBytesMax)
  if (key.includes('\0')) invalid(`the key ${quote(key)} has a NUL character: remove it`)
  const versionId = checkedLine(note?.versionId, 'the version id of the note', versionIdBytesMax)
  return { kind: checkedNoteKind(note?.kind), key, versionId }
}

function checkedNote(note: Unchecked<JobNote>): JobNote {
  return {
    ...checkedNoteName(note),
    bytes: checkedCount(note?.bytes, 'the size in the note'),
    timeMs: checkedCount(note?.timeMs, 'the time of the note'),
    reason: cutLine(note?.reason, 'the reason of the note'),
    data: checkedText(note?.data, 'the data of the note', jobLimits.noteBytesMax),
  }
}

export function checkedDefinition(job: Unchecked<JobDefinition>): JobDefinition {
  const name = checkedJobName(job)
  const bucket = checkedText(job?.bucket, 'the bucket')
  if (bucket !== '') checkBucketName(bucket)
  return {
    ...name,
    bucket,
    target: checkedTarget(job?.target),
    spec: checkedText(job?.spec, 'the spec'),
    state: checkedText(job?.state, 'the state'),
    flows: checkedList(job?.flows, 'the flows', flowsMax, checkedFlow),
  }
}

export function checkedSave(save: Unchecked<CheckedSave>): CheckedSave {
  const { notesPerSaveMax: max } = jobLimits
  const addNotes = checkedList(save?.addNotes ?? [], 'the added notes', max, checkedNote)
  const removeNotes = checkedList(save?.removeNotes ?? [], 'the removed notes', max, checkedNoteName)
  const notes = addNotes.length + removeNotes.length
  if (notes > max) invalid(`the save adds and removes ${notes} notes: give at most ${max} in all`)
  const flows = save?.flows === undefined ? undefined : checkedList(save.flows, 'the flows', flowsMax, checkedFlow)
  return { state: optionalText(save?.state, 'the state'), flows, addNotes, removeNotes }
}
