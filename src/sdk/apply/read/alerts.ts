/** Reads the alert targets of the file. */

import {
  alertFormats,
  type AlertTargetSettings,
  checkedTarget,
  checkTargetName,
} from '../../../model/alerts/targets.ts'
import type { Field } from '../../../model/document-field.ts'
import { durationOf, listOf, type Named, type References, secretOf, unlessOff } from './values.ts'

export interface WantedAlert extends Named {
  /** Null removes the target. */
  readonly settings: AlertTargetSettings | null
}

function readSettings(field: Field, references: References): AlertTargetSettings {
  const given = field.members(['url', 'format', 'heartbeat', 'mail', 'smtp', 'secret', 'from', 'ca'])
  const settings = {
    url: given.url && secretOf(given.url, references),
    format: given.format?.choice(alertFormats),
    heartbeatMs: given.heartbeat && durationOf(given.heartbeat),
    mail: given.mail && listOf(given.mail).map((address) => address.text()),
    smtp: given.smtp?.text(),
    password: given.secret && secretOf(given.secret, references),
    from: given.from?.text(),
    ca: given.ca?.isMapping === true ? secretOf(given.ca, references) : given.ca?.text(),
  }
  return field.check(() => checkedTarget(settings))
}

export function readAlert(name: string, field: Field, references: References): WantedAlert {
  field.check(() => checkTargetName(name))
  return { name, field, settings: unlessOff(field, (one) => readSettings(one, references)) ?? null }
}
