/** Converts between HTTP headers and an object's content type, user metadata and system headers. */

import { S3Error } from '../errors.ts'
import { fitsHeader, headerOfText, type RequestHeaders, textOfHeader } from './header-text.ts'
import { showLabels } from './labels.ts'

export interface Described {
  readonly contentType: string
  readonly metadata: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>> | undefined
}

const metadataPrefix = 'x-amz-meta-'
/** S3's limit for the names and values together. */
const metadataBytesMax = 2048
const headerName = /^[\w!#$%&'*+.^`|~-]+$/

/** The headers that are stored with an object and that a `response-*` parameter can override. */
const systemHeaders = ['cache-control', 'content-disposition', 'content-encoding', 'content-language', 'expires']

/** Form fields and the parameters of a presigned URL can hold characters that HTTP would have refused. */
function checked(name: string, text: string): string {
  if (headerName.test(name) && fitsHeader(text)) return text
  throw new S3Error('InvalidArgument', 'A header name or value has a character that HTTP does not allow', {
    fields: { ArgumentName: name },
  })
}

/** `aws-chunked` describes the request, not the object. */
function withoutChunking(encoding: string): string {
  const codings = encoding.split(',').filter((coding) => coding.trim().toLowerCase() !== 'aws-chunked')
  return codings.join(',').trim()
}

export function describedBy(request: RequestHeaders): Described {
  const metadata: [string, string][] = []
  let bytes = 0
  for (const name of Object.keys(request)) {
    const value = request[name]
    if (value === undefined || !name.startsWith(metadataPrefix)) continue
    metadata.push([name.slice(metadataPrefix.length), checked(name, textOfHeader(value))])
    bytes += name.length - metadataPrefix.length + value.length
  }
  if (bytes > metadataBytesMax) {
    throw new S3Error('MetadataTooLarge', 'Your metadata headers exceed the maximum allowed metadata size', {
      fields: { Size: String(bytes), MaxSizeAllowed: String(metadataBytesMax) },
    })
  }
  let headers: Record<string, string> | undefined
  for (const name of systemHeaders) {
    const given = request[name] ?? ''
    const value = name === 'content-encoding' ? withoutChunking(given) : given
    if (value !== '') headers = { ...headers, [name]: checked(name, textOfHeader(value)) }
  }
  const contentType = checked('content-type', textOfHeader(request['content-type'] || 'binary/octet-stream'))
  return { contentType, metadata: Object.fromEntries(metadata), headers }
}

/** Native clients can store names that no header can have. As in S3, `x-amz-missing-meta` counts them. */
export function describingHeaders({ contentType, metadata, headers }: Described): Record<string, string | undefined> {
  const result: Record<string, string> = { 'content-type': headerOfText(contentType) }
  for (const name of systemHeaders) {
    const value = headers?.[name]
    if (value !== undefined) result[name] = headerOfText(value)
  }
  if (headers !== undefined) showLabels(headers, result)
  let missing = 0
  for (const [name, value] of Object.entries(metadata)) {
    const header = metadataPrefix + name.toLowerCase()
    if (headerName.test(header) && !(header in result)) result[header] = headerOfText(value)
    else missing++
  }
  if (missing > 0) result['x-amz-missing-meta'] = String(missing)
  return result
}

const overrides = ['content-type', ...systemHeaders].map((name) => [name, `response-${name}`] as const)

/** The headers that the `response-*` parameters of a get set. Undefined without any. */
export function overriddenHeaders(query: ReadonlyMap<string, string>): Record<string, string> | undefined {
  let result: Record<string, string> | undefined
  for (const [name, parameter] of overrides) {
    const value = query.get(parameter)
    if (value !== undefined) result = { ...result, [name]: headerOfText(checked(parameter, value)) }
  }
  return result
}
