// The build and the browser both load this file, because they must agree on the terms.
import { stemmer } from 'stemmer'

/** The words of a question that say nothing about its topic. */
const STOP_WORDS = new Set(
  `a about after all an and another any are as at be between but by can could do does for from has have how i if in into
  is it its me my no not of on only or s should so than that the their them there this to too troupe was we what when
  where which who why will with would you your`.split(/\s+/),
)

/** Returns the form in which the search indexes and looks up a word, or null if it ignores the word. */
globalThis.searchTermOf = (word) => {
  const lower = word.toLowerCase()
  return STOP_WORDS.has(lower) ? null : stemmer(lower)
}
