/** Shared by the tests of S3 request parsing. */

import { S3Error } from '../../../../src/core/s3/errors.ts'

/** The result, or the code of the S3 error. Any other error fails the test. */
export function outcomeOf<Result>(parse: () => Result): Result | string {
  try {
    return parse()
  } catch (error) {
    if (error instanceof S3Error) return error.code
    throw error
  }
}

/** Text as Node presents it in a header: its UTF-8 bytes, one in each character. */
export function asHeader(text: string): string {
  return Buffer.from(text).toString('latin1')
}
