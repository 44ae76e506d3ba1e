/** The values that MinIO gives to the condition keys of a request. It reads most of them as the client sent them. */

import { parseQuery, type QueryPair } from '../../s3/request/uri.ts'
import { type AccessRequest, type Context, ownKey, type Sent } from '../request.ts'

export type TagList = readonly (readonly [name: string, value: Context[string]])[]

/** These are empty where Holdfast has no value. */
const neverAbsent = [
  'aws:Referer',
  'aws:UserAgent',
  'aws:username',
  's3:VersionId',
  's3:authType',
  's3:signatureversion',
]

export function tagsIn(context: Context, kind: 'Existing' | 'Request'): TagList {
  const prefix = `s3:${kind}ObjectTag/`
  return Object.entries(context).flatMap(([key, value]) =>
    key.startsWith(prefix) && value !== undefined ? [[key.slice(prefix.length), value] as const] : [],
  )
}

/** The operation that uses a malformed header refuses it. */
function pairsOf(text = ''): QueryPair[] {
  try {
    return parseQuery(text)
  } catch {
    return []
  }
}

/** The fields of a form are no headers to MinIO. */
function headersOf({ headers }: Sent, context: Context): Sent['headers'] {
  return context['s3:authType'] === 'POST' ? {} : headers
}

/** The tags of the header, without those that a copy inherits. */
export function sentTags({ sent, context }: AccessRequest): TagList {
  if (sent === undefined) return tagsIn(context, 'Request')
  return pairsOf(headersOf(sent, context)['x-amz-tagging'])
}

function sentValues(sent: Sent, action: string, context: Context): Context {
  const { query } = sent
  const headers = headersOf(sent, context)
  const ofSource = new Map(pairsOf(headers['x-amz-copy-source']?.split('?')[1]))
  const values: Record<string, Context[string]> = {
    's3:VersionId': query.get('versionId') ?? ofSource.get('versionId'),
  }
  for (const key in context) if (key.startsWith('s3:x-amz-')) values[key] = headers[key.slice(3)]
  for (const name of ['prefix', 'delimiter', 'max-keys']) {
    values[`s3:${name}`] = action.startsWith('s3:List') ? query.get(name) : undefined
  }
  if (!query.has('retention')) values['s3:object-lock-remaining-retention-days'] = undefined
  if (query.has('legal-hold')) values['s3:object-lock-legal-hold'] = undefined
  return values
}

/** MinIO has one set of tags for `s3:ExistingObjectTag` and `s3:RequestObjectTag`. */
export function minioContext({ context, sent }: AccessRequest, action: string, tags: TagList): Context {
  const values: Record<string, Context[string]> = {}
  for (const key in context) if (!key.includes('ObjectTag')) values[key] = context[key]
  if (sent !== undefined) Object.assign(values, sentValues(sent, action, context))
  if (context['s3:authType'] !== 'REST-QUERY-STRING') values['s3:signatureAge'] = undefined
  for (const key of neverAbsent) values[key] ??= ''
  if (context['aws:PrincipalType'] === 'User' && context[ownKey] === undefined)
    values['aws:PrincipalType'] = 'AssumedRole'
  for (const [name, value] of tags) {
    values[`s3:ExistingObjectTag/${name}`] = value
    values[`s3:RequestObjectTag/${name}`] = value
  }
  values['s3:RequestObjectTagKeys'] = tags.map(([name]) => name)
  return values
}
