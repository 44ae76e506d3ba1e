/**
 * The `response-*` parameters of an anonymous read. Anyone can write such a link, so it must not make a browser run an
 * object that the stored headers would only show or save.
 */

import { S3Error } from '../errors.ts'
import type { RequestHeaders } from './header-text.ts'

/** A browser takes the last type of a list, and guesses the type if it is malformed. */
const singleType = /^([\w.+-]+\/[\w.+-]+) *(;[^,]*)?$/
/** A browser opens these as a page, or guesses what they are. */
const pageType = /html|[/+]xml$|xsl|^multipart\/|^message\/|unknown/i
/** Another page can load these, also if they are attachments. */
const codeType = /(java|ecma|j|live)script|\/css$|wasm|flash/i

/** The headers to add to those of the object. Throws InvalidRequest. */
export function anonymousOverrides(stored: RequestHeaders, overrides: RequestHeaders): RequestHeaders {
  const sent = { ...stored, ...overrides }
  const changes = (name: string): boolean => sent[name] !== stored[name]
  const type = singleType.exec(sent['content-type'] ?? '')?.[1]
  const isReinterpreted = changes('content-type') || changes('content-encoding')
  // A browser saves an object with any disposition but `inline`.
  const wasSaved = !/^inline *(;|$)/i.test(stored['content-disposition'] ?? 'inline')
  const isSaved = /^attachment *(;|$)/i.test(sent['content-disposition'] ?? '')
  const isPage = !isSaved && (type === undefined || pageType.test(type))
  const isCode = type === undefined || codeType.test(type)
  if (isReinterpreted ? isPage || isCode : isPage && wasSaved && changes('content-disposition')) {
    const problem = 'An anonymous request cannot turn an object into a web page or a script'
    throw new S3Error('InvalidRequest', `${problem}: use a presigned URL, or store these headers with the object`)
  }
  return { ...overrides, 'x-content-type-options': 'nosniff' }
}
