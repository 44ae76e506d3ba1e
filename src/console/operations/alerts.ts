/** Alert targets and mutes. The console keeps no URL or password, and returns none. */

import { showTests } from '../../cli/alerts/alert-commands.ts'
import { parseTime } from '../../cli/context.ts'
import { alertLimits, checkedTarget, checkTargetName } from '../../model/alerts/targets.ts'
import { StoreError } from '../../model/errors.ts'
import type { Call } from '../routes/route.ts'

export const addAlertTarget: Call = (store, input, _limits, { tasks }) => {
  const [name, replace] = [input.text('name').trim(), input.flag('replace')]
  const given = (field: string): string | undefined => input.optional(field).trim() || undefined
  const heartbeat = given('heartbeat')
  checkTargetName(name)
  const settings = checkedTarget({
    ...Object.fromEntries(['url', 'format', 'smtp', 'from', 'ca'].map((field) => [field, given(field)])),
    heartbeatMs: heartbeat && parseTime(heartbeat, 'the interval'),
    mail: given('mail')?.split(/[\s,]+/),
    password: input.optional('password') || undefined,
  })
  return tasks.start('alerts', `Add alert target ${name}`, async ({ signal, print }) =>
    print(showTests(await store.admin.alerts.add(name, settings, { signal, replace }))),
  )
}

export const testAlertTarget: Call = (store, input, _limits, { tasks }) => {
  const name = input.text('name')
  return tasks.start('alerts', `Test alert target ${name}`, async ({ signal, print }) => {
    const tests = await store.admin.alerts.test(name, { signal })
    const failed = tests.filter(({ error }) => error !== '')
    if (failed.length > 0) throw new StoreError('CONDITION_FAILED', showTests(failed).replaceAll('\n', '; '))
    print(showTests(tests))
  })
}

/** Without a duration, it ends the mute. */
export const muteAlert: Call = (store, input, limits) => {
  const duration = input.optional('for').trim()
  const forMs = duration === '' ? 0 : parseTime(duration, 'the duration', alertLimits.muteMsMax)
  return store.admin.alerts.mute(input.text('code'), forMs, limits)
}
