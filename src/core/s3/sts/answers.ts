/** The XML of STS's results and errors. */

import { accountId } from '../../../model/roles/rules.ts'
import { formatDate } from '../../auth/dates.ts'
import type { S3Error } from '../errors.ts'
import { element, readableElement, type Xml } from '../xml.ts'
import { type StsRequest, stsVersion } from './request.ts'

const namespace = { xmlns: `https://sts.amazonaws.com/doc/${stsVersion}/` }

interface Session {
  readonly credentials: {
    readonly accessKeyId: string
    readonly secretAccessKey: string
    readonly sessionToken: string
  }
  readonly expiresMs: number
}

export function sessionXml({ credentials, expiresMs }: Session, role: string, sessionName: string): Xml[] {
  return [
    element('Credentials', [
      element('AccessKeyId', credentials.accessKeyId),
      element('SecretAccessKey', credentials.secretAccessKey),
      element('SessionToken', credentials.sessionToken),
      element('Expiration', formatDate(expiresMs)),
    ]),
    element('AssumedRoleUser', [
      element('AssumedRoleId', `${credentials.accessKeyId}:${sessionName}`),
      element('Arn', `arn:aws:sts::${accountId}:assumed-role/${role}/${sessionName}`),
    ]),
  ]
}

/** Also a temporary key shows its user, because that is the principal which a bucket policy can name. */
export function callerXml(user: { readonly name: string; readonly number: number }): Xml[] {
  return [
    element('UserId', user.number),
    element('Account', accountId),
    element('Arn', `arn:aws:iam::${accountId}:user/${user.name}`),
  ]
}

export function stsResultXml(action: StsRequest['action'], result: readonly Xml[], id: string): Xml {
  const metadata = element('ResponseMetadata', element('RequestId', id))
  return element(`${action}Response`, [element(`${action}Result`, result), metadata], namespace)
}

export function stsErrorXml({ status, code, message }: S3Error, id: string): Xml {
  const error = [
    element('Type', status < 500 ? 'Sender' : 'Receiver'),
    element('Code', code),
    readableElement('Message', message),
  ]
  return element('ErrorResponse', [element('Error', error), element('RequestId', id)], namespace)
}
