#![allow(unsafe_code)]
unsafe extern "C" {
    fn malloc_trim(p: usize) -> i32;
}
pub(crate) fn return_free_memory() {
    unsafe { malloc_trim(0) };
}
