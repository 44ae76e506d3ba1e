/** The answer of an HTTPS gateway to plain HTTP. A redirect would not help, because S3 clients follow none. */

import { S3Error } from '../../core/s3/errors.ts'
import type { PlainAnswer } from '../../drivers/http/plain-requests.ts'
import { errorXml, xmlDeclaration, xmlType } from '../../gateway/s3/answers.ts'
import type { UsageMeter } from '../../telemetry/usage-meter.ts'

const needsHttps = new S3Error('InvalidRequest', 'This port takes only HTTPS. Start the endpoint with https://.')
const reason =
  'a client sends plain HTTP to the HTTPS port: start its endpoint with https://, or run "holdfast server --s3-tls off"'

export function refusePlainHttp(meter: Pick<UsageMeter, 'refused'>): PlainAnswer {
  const body = xmlDeclaration + errorXml(needsHttps, { id: '' }).markup
  return ({ headers, url = '', socket: { remoteAddress: from = '' } }) => {
    if (headers.authorization !== undefined || url.includes('Signature='))
      meter.refused({
        key: '',
        user: '',
        bucket: '',
        code: 'PlainHttp',
        subject: '',
        reason,
        command: '',
        from,
        count: 1,
      })
    return { status: needsHttps.status, headers: { 'content-type': xmlType }, body }
  }
}
