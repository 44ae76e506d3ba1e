/** The headers that are stored with an object and returned, but have no effect: its storage class and website redirect. */

import { storageClasses, storageClassHeader, storageClassOf } from '../../../model/objects/storage-class.ts'
import { S3Error } from '../errors.ts'
import { fitsHeader, headerOfText, type RequestHeaders, textOfHeader } from './header-text.ts'

type StoredHeaders = Readonly<Record<string, string>>

/** The cluster version from which the gateway stores labels. An older gateway would not return them. */
export const labelsVersion = 4

export const redirectHeader = 'x-amz-website-redirect-location'
/** As in S3. */
const redirectBytesMax = 2048

function checkedClass(name: string): string {
  if (storageClasses.some((one) => one === name)) return name
  const message = `The storage class you specified is not valid: use one of ${storageClasses.join(', ')}`
  throw new S3Error('InvalidStorageClass', message)
}

function checkedRedirect(value: string): string {
  const text = textOfHeader(value)
  if (/^(\/|https?:\/\/)/.test(text) && value.length <= redirectBytesMax && fitsHeader(text)) return text
  const message = `${redirectHeader} must start with /, http:// or https://, and be one line of at most ${redirectBytesMax} bytes`
  throw new S3Error('InvalidRedirectLocation', message)
}

export function namesLabel(request: RequestHeaders): boolean {
  return Boolean(request[storageClassHeader] || request[redirectHeader])
}

/** `stored` with the labels that the request names. STANDARD removes the class. */
export function withLabels(stored: StoredHeaders | undefined, request: RequestHeaders): StoredHeaders | undefined {
  if (!namesLabel(request)) return stored
  const { [storageClassHeader]: name, [redirectHeader]: location } = request
  const headers = { ...stored }
  if (name === 'STANDARD') delete headers[storageClassHeader]
  else if (name) headers[storageClassHeader] = checkedClass(name)
  if (location) headers[redirectHeader] = checkedRedirect(location)
  return Object.keys(headers).length === 0 ? undefined : headers
}

/** Adds the labels to the headers of an answer. */
export function showLabels(stored: StoredHeaders, answer: Record<string, string>): void {
  const [name, location] = [storageClassOf(stored), stored[redirectHeader]]
  if (name !== undefined) answer[storageClassHeader] = name
  if (location !== undefined) answer[redirectHeader] = headerOfText(location)
}
