/** Implements `store.admin.deletes`. */

import { standings } from '../../model/history/evidence.ts'
import type { Env } from '../../ports/env.ts'
import { nameOf } from '../../wire/checks.ts'
import type { DeletesAdmin } from '../api/admin-types.ts'
import { deletesOf } from '../entries.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { within } from '../call/scope.ts'

export function createDeletesAdmin({ clock }: Env, meta: MetaCaller): DeletesAdmin {
  return {
    status: (options = {}) =>
      within(clock, options, 'deletes', async (signal) => deletesOf(await meta.call('deletesStatus', {}, { signal }))),
    resume: (options = {}) =>
      within(clock, options, 'resume deletes', async (signal) =>
        deletesOf(await meta.call('resumeDeletes', { giveUp: options.giveUp === true }, { signal })),
      ),
    report: (report, options = {}) =>
      within(clock, options, 'report a history', async (signal) => {
        const { mark, committedMs = 0, dataDirectory = '', ...file } = report
        const request = { ...file, committedMs, dataDirectory, ...(mark && { mark }) }
        const { standing, deletesHeld } = await meta.call('reportHistory', request, { signal })
        return { standing: nameOf(standing, standings, 'standing'), deletesHeld }
      }),
  }
}
