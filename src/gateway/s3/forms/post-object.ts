/** PostObject: a browser uploads a file with a form. After its policy is checked, the form is run as a PutObject. */

import { fromUtf8, utf8, utf8Length } from '../../../base/bytes.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { checkForm, type FormPolicy, readFormPolicy, type SizeRange } from '../../../core/s3/signature/form-policy.ts'
import { tagsOfXml } from '../../../core/s3/objects/tags.ts'
import { uriEncode } from '../../../core/s3/request/uri.ts'
import { parseXml } from '../../../core/s3/request/xml-reader.ts'
import { element } from '../../../core/s3/xml.ts'
import { keyBytesMax } from '../../../model/names.ts'
import { bucketUrl, type S3Call, type S3Response } from '../call.ts'
import { notImplemented } from '../minio/refusals.ts'
import { putObject } from '../objects/put.ts'
import { FormReader, type FormStart } from './form-reader.ts'

type Fields = FormStart['fields']

/** The fields that mean the same as the header of a put. */
const headerField =
  /^(cache-control|content-(type|disposition|encoding|language|md5)|expires|x-amz-(acl|tagging|storage-class|website-redirect-location|expected-bucket-owner|(meta-|grant-|checksum-|object-lock-|server-side-encryption).*))$/s
/** The headers of the request itself that apply to the put. */
const keptHeaders = ['referer', 'user-agent', 'if-match', 'if-none-match', 'x-amz-expected-bucket-owner']

function invalidField(name: string, message: string): S3Error {
  return new S3Error('InvalidArgument', message, { fields: { ArgumentName: name } })
}

/** As in S3, `${filename}` is replaced before the policy is checked. */
function expanded({ fields, filename }: FormStart): Fields {
  return new Map([...fields].map(([name, value]) => [name, value.split('${filename}').join(filename)]))
}

function taggingHeader(document: string): string {
  const tags = Object.entries(tagsOfXml(parseXml(utf8(document), 'Tagging')))
  return tags.map(([key, value]) => `${uriEncode(key)}=${uriEncode(value)}`).join('&')
}

function headersOf(call: S3Call, fields: Fields): Record<string, string | undefined> {
  const misplaced = Object.keys(call.headers).find((name) => /^x-amz-(object-lock-|server-side-encryption)/.test(name))
  if (misplaced !== undefined) throw invalidField(misplaced, `Give ${misplaced} as a field of the form.`)
  const headers = Object.fromEntries(Object.entries(call.headers).filter(([name]) => keptHeaders.includes(name)))
  for (const [field, value] of fields) {
    const name = field === 'acl' ? 'x-amz-acl' : field
    if (headerField.test(name)) headers[name] = Buffer.from(value).toString('latin1')
  }
  const tagging = fields.get('tagging')
  return tagging ? { ...headers, 'x-amz-tagging': taggingHeader(tagging) } : headers
}

function policyOf(fields: Fields): FormPolicy | undefined {
  const encoded = fields.get('policy')
  return encoded === undefined ? undefined : readFormPolicy(fromUtf8(Buffer.from(encoded, 'base64')) ?? '')
}

/** Throws instead of ending if the size is outside the range, so that nothing is committed. */
async function* sized(form: FormReader, rangeOf: () => SizeRange | undefined): AsyncGenerator<Uint8Array, void, void> {
  const { bytesMin = 0, bytesMax = Number.POSITIVE_INFINITY } = rangeOf() ?? {}
  let size = 0
  for await (const piece of form.file()) {
    size += piece.length
    if (size > bytesMax) {
      throw new S3Error('EntityTooLarge', 'Your proposed upload exceeds the maximum allowed size.', {
        fields: { ProposedSize: String(size), MaxSizeAllowed: String(bytesMax) },
      })
    }
    yield piece
  }
  if (size >= bytesMin) return
  throw new S3Error('EntityTooSmall', 'Your proposed upload is smaller than the minimum allowed size.', {
    fields: { ProposedSize: String(size), MinSizeAllowed: String(bytesMin) },
  })
}

/** As in S3, a redirect that is not a URL is ignored. */
function redirectOf(fields: Fields, query: string): string | undefined {
  const target = fields.get('success_action_redirect') ?? fields.get('redirect') ?? ''
  if (!/^https?:/i.test(target) || !URL.canParse(target)) return undefined
  const url = new URL(target)
  url.search = url.search === '' ? query : `${url.search}&${query}`
  return url.href
}

function answer(call: S3Call, fields: Fields, { headers = {} }: S3Response): S3Response {
  const { bucketName: bucket, key } = call
  const etag = headers['etag'] ?? ''
  const redirect = redirectOf(fields, `bucket=${bucket}&key=${uriEncode(key)}&etag=${uriEncode(etag)}`)
  if (redirect !== undefined) return { status: 303, headers: { ...headers, location: redirect } }
  const location = `${bucketUrl(call)}/${uriEncode(key)}`
  const located = { headers: { ...headers, location } }
  const status = fields.get('success_action_status')
  if (status !== '201') return { ...located, status: status === '200' ? 200 : 204 }
  const content = [element('Location', location), element('Bucket', bucket), element('Key', key), element('ETag', etag)]
  return { ...located, status: 201, body: element('PostResponse', content) }
}

export async function postObject(request: S3Call): Promise<S3Response> {
  // The signature is in the body, so reading begins before the request is authorized.
  const form = new FormReader(request.headers['content-type'] ?? '', request.payload.stream())
  const fields = expanded(await form.start())
  if (fields.has('x-minio-fanout-list')) throw notImplemented("MinIO's fan-out", 'Put the object once, and copy it')
  const key = fields.get('key')
  if (!key) throw invalidField('key', "Bucket POST must contain a field named 'key', before the field 'file'.")
  if (utf8Length(key) > keyBytesMax) throw new S3Error('KeyTooLongError', 'Your key is too long.')
  // The content is read only after `policy` is set.
  const content = sized(form, () => policy)
  const call = await request.asForm({ fields, key, headers: headersOf(request, fields), content })
  const policy = policyOf(fields)
  if (policy !== undefined) checkForm(policy, new Map([...fields, ['bucket', call.bucketName]]), call.nowMs)
  return answer(call, fields, await putObject(call))
}
