/** Reads the archives of the file. */

import { parseBytes, parseDuration } from '../../../config/units.ts'
import { accessLimits, isKeyText } from '../../../model/access/rules.ts'
import type { Credentials } from '../../../model/access/security.ts'
import { checkArchiveName, checkedSettings } from '../../../model/archive/check-settings.ts'
import { type ArchivePlace, isDirectory, parseDirectory } from '../../../model/archive/place.ts'
import { keepPeriods, type KeepRule } from '../../../model/archive/points.ts'
import type { ArchiveSettings } from '../../../model/archive/spec.ts'
import type { Field } from '../../../model/document-field.ts'
import { isS3Url, parseS3Url } from '../../../model/replication/s3-address.ts'
import {
  bytesOf,
  durationOf,
  flagOf,
  listOf,
  type Named,
  type References,
  required,
  secretOf,
  unlessOff,
} from './values.ts'

/** What is undefined stays as it is, and null is removed. */
export interface ArchiveWish {
  /** Without a region and a CA. */
  readonly place: ArchivePlace
  readonly credentials: Credentials | undefined
  readonly region: string | null | undefined
  readonly ca: string | null | undefined
  readonly sharedFilesystem: boolean
  readonly settings: Partial<ArchiveSettings>
}

export interface WantedArchive extends Named {
  /** Null removes the archive. */
  readonly wish: ArchiveWish | null
}

function readPlace(field: Field): ArchivePlace {
  const text = field.text()
  if (!isS3Url(text)) return field.check(() => parseDirectory(text))
  const place = field.check(() => parseS3Url(text))
  return place.bucket === '' ? field.fail('the S3 URL names no bucket: write URL/BUCKET[/PREFIX]') : place
}

function readKey(field: Field, references: References): Credentials {
  field.members(['id', 'secret'])
  const id = required(field, 'id')
  const accessKeyId = id.isMapping ? secretOf(id, references) : id.text()
  if (!isKeyText(accessKeyId)) id.fail('the id is empty or too long, or has a control character')
  const secret = required(field, 'secret')
  const secretAccessKey = secretOf(secret, references)
  if (secretAccessKey === '' || secretAccessKey.length > accessLimits.secretBytesMax)
    secret.fail('the secret is empty or too long')
  return { accessKeyId, secretAccessKey }
}

function readCa(field: Field, references: References): string {
  const text = field.isMapping ? secretOf(field, references) : field.text()
  if (text.includes('PRIVATE KEY-----')) field.fail('it holds a private key: give only the certificate')
  return text.includes('-----BEGIN') ? text.trim() : field.fail('expected a PEM certificate, or { file: PATH }')
}

/** A list, or one text with commas as on the command line. */
function wordsOf(field: Field): string[] {
  return listOf(field).flatMap((item) =>
    item
      .text()
      .split(',')
      .map((word) => word.trim()),
  )
}

function readKeep(field: Field): KeepRule[] {
  return wordsOf(field).map((rule) => {
    const at = rule.indexOf(':') + 1
    const [periodMs, forMs] = [keepPeriods.get(rule.slice(0, at)), parseDuration(rule.slice(at))]
    if (periodMs !== undefined && forMs !== undefined) return { periodMs, forMs }
    return field.fail('expected rules such as 2d or daily:30d, also with hourly, weekly and monthly')
  })
}

function readRate(field: Field): number {
  return parseBytes(field.text().replace(/\/s$/, '')) || field.fail('expected a rate such as 20MiB, or none')
}

/** A stored 0 has a meaning of its own, which only a word may ask for. */
function timeOf(field: Field): number {
  return durationOf(field) || field.fail('expected a time above 0')
}

const settingReaders: Readonly<Record<string, (field: Field) => Partial<ArchiveSettings>>> = {
  every: (field) => ({ everyMs: field.value === 'auto' ? 0 : timeOf(field) }),
  keep: (field) => ({ keep: readKeep(field) }),
  lock: (field) => ({ lockMs: unlessOff(field, timeOf) ?? 0 }),
  away: (field) => ({ awayMs: unlessOff(field, timeOf) ?? 0 }),
  rate: (field) => ({ rate: unlessOff(field, readRate) ?? 0 }),
  rehearsalTraffic: (field) => ({ rehearsalBytes: field.value === 'unlimited' ? 0 : bytesOf(field) }),
  exclude: (field) => ({ excluded: [...new Set(unlessOff(field, wordsOf))] }),
}

function readWish(field: Field, references: References): ArchiveWish {
  const given = field.members(['to', 'key', 'region', 'ca', 'sharedFilesystem', ...Object.keys(settingReaders)])
  const { key, region, ca, sharedFilesystem } = given
  const place = readPlace(required(field, 'to'))
  if (isDirectory(place)) (key ?? region ?? ca)?.fail('a directory has no key, region or certificate: leave it out')
  else sharedFilesystem?.fail('only a directory has a filesystem: leave it out')
  const settings: Partial<ArchiveSettings> = {}
  for (const [name, read] of Object.entries(settingReaders)) {
    const setting = given[name] && read(given[name])
    if (setting)
      Object.assign(
        settings,
        field.near(name).check(() => checkedSettings(setting, place)),
      )
  }
  return {
    place,
    credentials: key && readKey(key, references),
    region: unlessOff(region, (one) =>
      /^[\w-]{1,64}$/.test(one.text()) ? one.text() : one.fail('expected a name such as eu-west-1'),
    ),
    ca: unlessOff(ca, (one) => readCa(one, references)),
    sharedFilesystem: sharedFilesystem !== undefined && flagOf(sharedFilesystem),
    settings,
  }
}

export function readArchive(name: string, field: Field, references: References): WantedArchive {
  field.check(() => checkArchiveName(name))
  return { name, field, wish: unlessOff(field, (one) => readWish(one, references)) ?? null }
}
