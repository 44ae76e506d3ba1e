/** The settings of an alert target, and their checks. No error repeats a URL, because it may be a secret. */

import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'

export const alertsVersion = 5
export const alertFormats = ['json', 'slack', 'text'] as const
export type AlertFormat = (typeof alertFormats)[number]
export type AlertKind = AlertFormat | 'mail' | 'heartbeat'

export const alertLimits = {
  targetsMax: 16,
  recipientsMax: 16,
  /** Of a target's settings as JSON. */
  charactersMax: 15_000,
  heartbeatMsMin: 1000,
  heartbeatMsMax: 86_400_000,
  muteMsMax: 365 * 86_400_000,
  /** For one delivery. */
  sendMs: 15_000,
} as const

/** Give either `url`, or `mail` and `smtp`. */
export interface AlertTargetSettings {
  /** The http or https address that receives a POST. */
  readonly url?: string | undefined
  /** Default `json`. */
  readonly format?: AlertFormat | undefined
  /** Calls `url` at this interval while nothing is critical, and sends it no messages. */
  readonly heartbeatMs?: number | undefined
  /** The recipients. */
  readonly mail?: readonly string[] | undefined
  /** `smtps://[USER@]HOST[:PORT]`, or `smtp://` for STARTTLS. */
  readonly smtp?: string | undefined
  readonly password?: string | undefined
  /** Default: the user if that is an address, or else the first recipient. */
  readonly from?: string | undefined
  /** PEM text. Default: the CAs that Node.js trusts. */
  readonly ca?: string | undefined
}

export interface SmtpServer {
  readonly host: string
  readonly port: number
  /** TLS starts with the connection, and not with STARTTLS. */
  readonly isImplicitTls: boolean
  /** Empty without a login. */
  readonly user: string
}

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

export function checkTargetName(name: unknown): asserts name is string {
  if (typeof name !== 'string' || !/^[A-Za-z0-9][\w.-]{0,62}$/.test(name))
    invalid('the name of an alert target has 1 to 63 letters, digits and "_.-", and starts with a letter or digit')
}

export function noSuchTarget(name: string): StoreError {
  return new StoreError('NOT_FOUND', `there is no alert target ${quote(name)}: "holdfast alert ls" lists them`)
}

export function targetExists(name: string): StoreError {
  return new StoreError('ALREADY_EXISTS', `alert target ${name} already exists: use another name, or --replace`)
}

function urlOf(text: unknown, form: RegExp): URL | undefined {
  return typeof text === 'string' && form.test(text) && URL.canParse(text) ? new URL(text) : undefined
}

export function smtpServerOf(text: unknown): SmtpServer {
  const url = urlOf(text, /^smtps?:\/\/[^\s/?#]+\/?$/)
  const malformed = 'write the mail server as smtps://USER@HOST[:PORT], or as smtp://USER@HOST[:PORT] for STARTTLS'
  if (url === undefined || url.port === '0') invalid(malformed)
  if (url.password !== '') invalid('the address of the mail server must not hold the password: give it separately')
  const isImplicitTls = url.protocol === 'smtps:'
  const port = Number(url.port || (isImplicitTls ? 465 : url.username === '' ? 25 : 587))
  try {
    return { host: url.hostname.replace(/^\[|\]$/g, ''), port, isImplicitTls, user: decodeURIComponent(url.username) }
  } catch {
    return invalid(malformed)
  }
}

/** Without a display name or a quoted part, so that an address cannot change a header. */
function isMailAddress(text: unknown): text is string {
  return typeof text === 'string' && /^[\w!#$%&'*+/=?^`{|}~.-]{1,64}@[A-Za-z0-9][A-Za-z0-9.-]{0,252}$/.test(text)
}

function checkedMail({ mail, smtp, password, from, format, heartbeatMs }: AlertTargetSettings): AlertTargetSettings {
  if ((format ?? heartbeatMs) !== undefined) invalid('a format and a heartbeat need a URL, and do not apply to mail')
  if (!Array.isArray(mail) || mail.length === 0 || mail.length > alertLimits.recipientsMax)
    invalid(`mail needs 1 to ${alertLimits.recipientsMax} recipients`)
  const recipients = [...new Set<string>(mail)]
  const { user } = smtpServerOf(smtp)
  const sender = from ?? (isMailAddress(user) ? user : recipients[0])
  for (const address of [...recipients, sender]) {
    if (!isMailAddress(address)) invalid(`${quote(String(address))} is not a mail address such as ops@example.com`)
  }
  if (user === '' && password !== undefined) invalid('a password needs a user: write smtps://USER@HOST')
  if (user !== '' && (typeof password !== 'string' || !/^[^\p{Cc}]+$/u.test(password)))
    invalid('the user of the mail server needs a password of one line')
  return { mail: recipients, smtp, password, from: sender }
}

function checkedHttp({
  url,
  format,
  heartbeatMs,
  mail,
  smtp,
  password,
  from,
}: AlertTargetSettings): AlertTargetSettings {
  if ((mail ?? smtp ?? password ?? from) !== undefined) invalid('an alert target takes either a URL or mail settings')
  const parsed =
    urlOf(url, /^https?:\/\/\S+$/) ?? invalid('the URL must be one line that starts with https:// or http://')
  if (parsed.protocol === 'http:' && parsed.username + parsed.password !== '')
    invalid('a URL with a user or a password must start with https://')
  if (heartbeatMs === undefined) {
    if (format === undefined || alertFormats.includes(format)) return { url, format: format ?? 'json' }
    invalid(`format ${quote(String(format))} is unknown: use ${alertFormats.join(', ')}`)
  }
  if (format !== undefined) invalid('a heartbeat carries no messages, so it takes no format: add a second target')
  const { heartbeatMsMin, heartbeatMsMax } = alertLimits
  if (!Number.isInteger(heartbeatMs) || heartbeatMs < heartbeatMsMin || heartbeatMs > heartbeatMsMax)
    invalid('the interval of a heartbeat is 1s to 24h')
  return { url, heartbeatMs }
}

/** Only the certificates, so that a private key in the same text is not stored. */
function certificatesIn(text: unknown): string {
  const blocks = String(text).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g)
  return blocks?.join('\n') ?? invalid('the CA is not a certificate in PEM format')
}

/** Adds the defaults. Equal settings then give the same JSON. Throws INVALID_ARGUMENT. */
export function checkedTarget(value: unknown): AlertTargetSettings {
  const given = (value ?? {}) as AlertTargetSettings
  if ((given.url ?? given.mail ?? given.smtp) === undefined)
    invalid('an alert target needs a URL, or recipients and a mail server')
  const ca = given.ca === undefined ? undefined : certificatesIn(given.ca)
  const settings = { ...(given.url === undefined ? checkedMail(given) : checkedHttp(given)), ca }
  if (JSON.stringify(settings).length > alertLimits.charactersMax)
    invalid(`the settings of an alert target have at most ${alertLimits.charactersMax} characters, with the CA`)
  return settings
}

/** What may be shown of checked settings. */
export function describeTarget(settings: AlertTargetSettings): { kind: AlertKind; destination: string } {
  const { url, format = 'heartbeat', mail = [], smtp } = settings
  if (url !== undefined) return { kind: format, destination: new URL(url).host }
  return { kind: 'mail', destination: `${mail.join(', ')} through ${smtpServerOf(smtp).host}` }
}
