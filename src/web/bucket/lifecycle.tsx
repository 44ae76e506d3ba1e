/** The lifecycle rules of a bucket, and the form for one rule. */

import type { VNode } from 'preact'
import { describeRule } from '../../cli/bucket-settings.ts'
import { showName } from '../../cli/format.ts'
import type { LifecycleRule } from '../../sdk/api/bucket-types.ts'
import { Check, Entry } from '../manage/forms.tsx'
import type { SettingProps } from './editor.tsx'
import { numberOf, type Patch, Rules } from './rules.tsx'

type Count = 'expireDays' | 'noncurrentDays' | 'noncurrentKept' | 'abortUploadDays'

function fieldsOf(rule: LifecycleRule, patch: Patch<LifecycleRule>): VNode {
  const { prefix = '', ...conditions } = rule.filter
  const count = (name: Count, label: string): VNode => (
    <Entry
      label={label}
      min={1}
      value={String(rule[name] ?? '')}
      onValue={(text) => patch({ [name]: numberOf(text) })}
    />
  )
  const hasMore = Object.keys(conditions).length > 0 || rule.expireAtMs !== undefined
  return (
    <>
      <div class="pair">
        <Entry label="Name" required value={rule.id} onValue={(id) => patch({ id })} />
        <Entry
          label="Prefix (empty: all objects)"
          value={prefix}
          onValue={(text) => patch({ filter: { ...conditions, prefix: text } })}
        />
      </div>
      <div class="pair">
        {count('expireDays', 'Expire objects after (days)')}
        {count('abortUploadDays', 'Abort unfinished uploads after (days)')}
      </div>
      <div class="pair">
        {count('noncurrentDays', 'Delete older versions after (days)')}
        {count('noncurrentKept', 'Older versions to keep anyway')}
      </div>
      <Check
        label="Forget a deleted name once its last version is gone"
        checked={rule.expireDeleteMarkers === true}
        onValue={(isSet) => patch({ expireDeleteMarkers: isSet || undefined })}
      />
      <Check label="Enabled" checked={rule.enabled} onValue={(enabled) => patch({ enabled })} />
      {hasMore && (
        <p class="note">
          The rule keeps its tags, sizes and date, which only the JSON can change. {showName(describeRule(rule))}
        </p>
      )}
    </>
  )
}

export function Lifecycle(of: SettingProps): VNode {
  const { lifecycle: rules = [] } = of.details.config
  let number = rules.length + 1
  while (rules.some(({ id }) => id === `rule-${number}`)) number++
  const blank: LifecycleRule = { id: `rule-${number}`, enabled: true, filter: {} }
  return (
    <Rules
      {...{ of, rules, blank }}
      setting="lifecycle"
      title="Lifecycle"
      purpose="A rule deletes objects or their older versions when they reach an age."
      noun="lifecycle rule"
      describe={describeRule}
      fields={fieldsOf}
    />
  )
}
