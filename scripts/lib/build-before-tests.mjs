// Global set-up of the tests that run the command as users get it.
export { build as setup } from './build.mjs'
