/** Reads the `Delete` document of DeleteObjects, and the conditions of a delete. */

import { parseDate } from '../../auth/dates.ts'
import { S3Error } from '../errors.ts'
import type { XmlElement } from '../xml.ts'
import { parseHttpDate, unquoted } from './conditions.ts'
import { fieldsOf, malformed } from './elements.ts'

export interface DeleteConditions {
  readonly ifMatch: string | undefined
  readonly ifSize: number | undefined
  readonly ifModifiedMs: number | undefined
}

export interface DeleteTarget extends DeleteConditions {
  readonly key: string
  readonly versionId: string | undefined
}

const targetsMax = 1000

export function deleteConditions(etag?: string, size?: string, time?: string): DeleteConditions {
  const ifModifiedMs = time === undefined ? undefined : parseHttpDate(time) || parseDate(time)
  if (etag === '' || Number.isNaN(ifModifiedMs) || (size !== undefined && !/^\d{1,15}$/.test(size))) {
    throw new S3Error('InvalidArgument', 'The ETag, size or time of a conditional delete is not valid')
  }
  return { ifMatch: etag && unquoted(etag), ifSize: size === undefined ? undefined : Number(size), ifModifiedMs }
}

function targetOf(object: XmlElement): DeleteTarget {
  const fields = fieldsOf(object, ['Key', 'VersionId', 'ETag', 'Size', 'LastModifiedTime'])
  const { Key, VersionId, ETag, Size, LastModifiedTime } = fields
  if (Key === undefined || Key.text === '') throw malformed('an Object needs a Key')
  return {
    key: Key.text,
    versionId: VersionId?.text.trim() || undefined,
    ...deleteConditions(ETag?.text.trim(), Size?.text.trim(), LastModifiedTime?.text.trim()),
  }
}

export function deleteListOf(document: XmlElement): { targets: DeleteTarget[]; isQuiet: boolean } {
  const objects = document.children.filter(({ name }) => name === 'Object')
  if (objects.length === 0 || objects.length > targetsMax) throw malformed(`Delete needs 1 to ${targetsMax} objects`)
  const others = document.children.filter(({ name }) => name !== 'Object')
  const quiet = fieldsOf({ ...document, children: others }, ['Quiet']).Quiet?.text.trim() ?? 'false'
  if (!/^(true|false)$/i.test(quiet)) throw malformed('Quiet is true or false')
  return { targets: objects.map(targetOf), isQuiet: quiet.toLowerCase() === 'true' }
}
