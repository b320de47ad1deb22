import DefaultTheme from 'vitepress/theme'
import '../search-term.mjs'
import Diagram from './Diagram.vue'
import './wide-code.css'

export default {
  extends: DefaultTheme,
  enhanceApp({ app }) {
    app.component('Diagram', Diagram)
  },
}
