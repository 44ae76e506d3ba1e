/** What a server needs in order to send alerts. */

import type { Assignment } from '../../model/enrollment/machines.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'
import type { SendMail } from '../../ports/mail/mail.ts'
import type { EnrollmentEnv, MachineKey } from '../enrollment/ports.ts'

export interface AlertEnv extends Omit<EnrollmentEnv, 'pki' | 'entropy'> {
  readonly openPoster: OpenPoster
  readonly sendMail: SendMail
}

/** The machine's enrollment, with which it calls the meta members. */
export interface AlertMembership {
  readonly assignment: Assignment
  readonly credentials: { readonly ca: string; readonly key: MachineKey }
}
